package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"felix.dev/felix/cmd/felix/internal/devcluster"
	"felix.dev/felix/cmd/felix/internal/settings"
	"felix.dev/felix/cmd/felix/internal/term"
)

type devClusterOptions struct {
	data    string
	brokers int
	port    int
	free    bool
	prepare bool
}

func (a *app) devClusterCommand() *cobra.Command {
	o := &devClusterOptions{}
	cmd := &cobra.Command{
		Use:   "dev-cluster",
		Short: "Run a local development cluster",
		Long: `Run a cluster of broker processes on this host. The command generates keys, certificates, a token for the tenant
"dev" and a context file that other felix commands use automatically. Each broker has its own log file.

Ctrl-C shuts all brokers down gracefully. Data persists between runs. A broker that exits or is killed is not
restarted, so you can observe a failover.

With --prepare, the command only writes the files and prints the commands that start the brokers.`,
		Example: `  felix dev-cluster
  felix dev-cluster --brokers 5
  felix stream create orders --durability Quorum   # then, in another terminal
  felix cluster status`,
		Args: args(cobra.NoArgs),
	}
	f := cmd.Flags()
	f.StringVar(&o.data, "data", filepath.Join("data", "cluster"), "directory for data, configuration and logs")
	f.IntVar(&o.brokers, "brokers", 3, "number of brokers")
	f.IntVar(&o.port, "port", 0, "first client port; admin and peer ports add 1 and 2, and each further broker adds 10 (default 5000, or free ports)")
	f.BoolVar(&o.free, "free-ports", false, "use random free ports")
	f.BoolVar(&o.prepare, "prepare", false, "write the files without starting the brokers")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.brokers < 1 {
			return usagef("--brokers must be at least 1")
		}
		cfg := devcluster.Config{Dir: o.data, Brokers: o.brokers, Port: o.port, FreePorts: o.free}
		if err := cfg.Validate(); err != nil {
			return &usageError{err}
		}
		c, err := devcluster.Prepare(cmd.Context(), cfg)
		if err != nil {
			return err
		}
		if o.prepare {
			for _, b := range c.Brokers {
				fmt.Fprintf(a.env.Stdout, "%s serve --config %s\n", a.program(), b.ConfigFile())
			}
			return nil
		}
		return a.runCluster(cmd.Context(), c)
	}
	return cmd
}

// runCluster runs the brokers until ctx ends, or the last of them.
func (a *app) runCluster(ctx context.Context, c *devcluster.Cluster) (err error) {
	style := term.NewStyle(a.env.Stdout, a.env.Sources.Getenv)
	fmt.Fprintln(a.env.Stderr, a.style().Dim(fmt.Sprintf("# starting %s", term.Plural(len(c.Brokers), "broker"))))
	if err := c.Start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop(context.WithoutCancel(ctx))) }()
	if err := c.LeaveContext(settings.DevContext); err != nil {
		return err
	}
	a.introduceCluster(c, style)
	ended := make(chan *devcluster.Broker, len(c.Brokers))
	for _, b := range c.Brokers {
		go func() {
			<-b.Exited() // Stop sees to it
			ended <- b
		}()
	}
	for left := len(c.Brokers); left > 0; {
		select {
		case <-ctx.Done():
			fmt.Fprintln(a.env.Stderr, a.style().Dim("# the brokers are shutting down"))
			return nil
		case b := <-ended:
			left--
			why := "clean shutdown"
			if err := b.Why(); err != nil {
				why = oneLine(err)
			}
			fmt.Fprintln(a.env.Stderr, a.style().Warn(fmt.Sprintf("broker %s exited (%s), %d still running; see %s", b.Name, why, left, b.LogFile())))
		}
	}
	return errors.New("all brokers have exited")
}

// introduceCluster says what there is and what to try.
func (a *app) introduceCluster(c *devcluster.Cluster, style term.Style) {
	t := term.NewTable("BROKER", "CLIENT", "ADMIN", "PEER", "PID", "LOG")
	for _, b := range c.Brokers {
		t.Row(b.Name, b.Addr, b.Admin, b.Peer, fmt.Sprint(b.Pid()), relative(b.LogFile()))
	}
	program := a.program()
	fmt.Fprintf(a.env.Stdout, "%s\n\n%s\n", style.Bold("A cluster is serving."), t)
	printConsoleLink(a.env.Stdout, c.ContextFile)
	fmt.Fprint(a.env.Stdout, "Try, in another terminal:\n\n")
	try := term.NewTable()
	for _, row := range [][2]string{
		{program + " stream create orders --durability Quorum", "create a replicated stream"},
		{program + " sub orders --from earliest", "subscribe from the oldest record"},
		{"echo hello | " + program + " pub orders", "publish one record per line"},
		{program + " cluster status", "show brokers and leaders"},
		{fmt.Sprintf("kill -9 %d", c.Brokers[0].Pid()), "simulate a crash of broker " + c.Brokers[0].Name},
		{program + " demo failover", "measure a failover"},
	} {
		try.Row("  "+row[0], term.Painted(style.Dim(row[1])))
	}
	fmt.Fprintf(a.env.Stdout, "%s\n%s\n", try, style.Dim("the brokers run until Ctrl-C"))
}

// relative is a path as short as it can be said from here.
func relative(path string) string {
	here, err := filepath.Abs(".")
	if err != nil {
		return path
	}
	if short, err := filepath.Rel(here, path); err == nil && len(short) < len(path) {
		return short
	}
	return path
}
