package kubectl

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
)

func (a *app) consoleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "console [NAME]", Short: "Open the web console",
		Long: `Open the brokers' web console in your browser, and forward its requests through the API server until
you press Ctrl-C. The console has the permissions of --account, or those of the operator.

The printed link contains a random key that works only on this host while the command runs.`,
		Example: "  kubectl felix console\n  kubectl felix console felix --account felix-viewer --no-browser --port 8001",
		Args:    argCount(0, 1),
	}
	port := cmd.Flags().Uint16("port", 0, "local port (default a free port)")
	noBrowser := cmd.Flags().Bool("no-browser", false, "print the link without opening a browser")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		api, b, err := a.connectTo(ctx, args)
		if err != nil {
			return err
		}
		q, err := a.connectAdmin(ctx, api, b, nil)
		if err != nil {
			return err
		}
		defer q.close()
		proxy, err := connectConsole(ctx, q)
		if err != nil {
			return err
		}
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", *port))
		if err != nil {
			return fmt.Errorf("serve the console: %w", err)
		}
		link := fmt.Sprintf("http://%s/ui/#token=%s", ln.Addr(), proxy.key)
		fmt.Fprintf(a.env.Stderr, "Serving the console of %s/%s as %s. Press Ctrl-C to stop.\n", b.Namespace, b.Name, q.identity.Name)
		fmt.Fprintln(a.env.Stdout, link)
		if !*noBrowser {
			if cleanup, err := openBrowser(ctx, a.env.Getenv("BROWSER"), link); err != nil {
				fmt.Fprintf(a.env.Stderr, "Open the link yourself; starting a browser failed: %s\n", oneLine(err))
			} else {
				defer cleanup()
			}
		}
		server := &http.Server{Handler: proxy.handler(), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute}
		defer context.AfterFunc(ctx, func() { _ = server.Close() })()
		if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve the console: %w", err)
		}
		return nil
	}
	return cmd
}

// connectConsole returns a proxy whose first target is a broker that has responded. It calls a broker at once, so that
// a missing permission is reported in the terminal instead of the browser.
func connectConsole(ctx context.Context, q *adminClients) (*consoleProxy, error) {
	proxy := &consoleProxy{key: rand.Text()}
	for _, pod := range q.pods {
		c := q.clientFor(pod)
		if t, ok := c.HTTP.Transport.(*http.Transport); ok {
			// Limit only the wait for headers, because a timeout on the whole request would cut off event streams.
			t.ResponseHeaderTimeout = adminTimeout
		}
		proxy.brokers = append(proxy.brokers, c)
	}
	return proxy, q.tryEach(ctx, func(ctx context.Context, c *admin.Client) error {
		proxy.current.Store(int64(slices.Index(proxy.brokers, c)))
		_, err := c.Subscriptions(ctx, admin.SubscriptionQuery{Limit: 1})
		return err
	})
}
