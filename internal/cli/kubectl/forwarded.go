package kubectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/cli/felix"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

// Values of --via.
const (
	viaAuto    = "auto"
	viaForward = "port-forward"
	viaPod     = "pod"
)

// forwardTimeout replaces the client's connection timeouts, which assume a direct network path.
const forwardTimeout = 15 * time.Second

var errLifetimeExceeded = errors.New("the command exceeded its maximum duration; increase --for")

// runForwarded runs the client in this process, through a port-forward. It returns false if --via selects a pod, or is
// auto and the connection fails. Nothing was then read or published, and the caller must run a client pod.
func (a *app) runForwarded(ctx context.Context, api *kube.API, f *clientFlags, b *v1alpha1.FelixBroker, c decide.Client, in io.Reader) (done bool, _ error) {
	if f.via == viaPod || c.Connection != nil {
		return false, nil
	}
	conn, closeAll, err := a.dialForwarded(ctx, api, b, c)
	switch {
	case err == nil:
	case f.via == viaForward || ctx.Err() != nil:
		return true, err
	default:
		fmt.Fprintf(a.env.Stderr, "using a client pod instead of a port-forward: %s\n", oneLine(err))
		return false, nil
	}
	defer closeAll()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if f.flagSet.Changed("for") {
		defer time.AfterFunc(c.Lifetime, func() { cancel(errLifetimeExceeded) }).Stop()
	}
	env := felix.Env{Stdin: in, Stdout: a.env.Stdout, Stderr: writerFunc(func(b []byte) (int, error) {
		if errors.Is(context.Cause(ctx), errStdoutClosed) { // Suppress errors that a closed stdout pipe caused.
			return len(b), nil
		}
		return a.env.Stderr.Write(b)
	})}
	env.Sources.Getenv, env.HoldSecondSignal = a.env.Getenv, a.env.holdSecondSignal
	status, err := felix.RunConnected(ctx, env, conn, c.CommandLine())
	if cause := context.Cause(ctx); errors.Is(cause, errStdoutClosed) || errors.Is(cause, errLifetimeExceeded) {
		return true, cause
	}
	if status == exitOK {
		return true, nil
	}
	failed := &statusError{status: status}
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == wire.CodeForbidden {
		failed.remedy = accountRemedy(c.Account)
	}
	return true, failed
}

func (a *app) dialForwarded(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker, c decide.Client) (_ *client.Client, closeAll func(), _ error) {
	if felix.HasConnectionFlag(c.Args) {
		return nil, nil, usagef("connection flags after -- apply only to a client pod")
	}
	identity, err := api.Identify(ctx, b, c.Account)
	if err != nil {
		return nil, nil, err
	}
	tunnel, err := api.Tunnel(ctx, b)
	if err != nil {
		return nil, nil, err
	}
	cfg := client.Config{
		Addrs: []string{tunnel.Addr()}, Transport: client.TransportTCP, NoDirectPublish: true,
		Tenant: c.Stream.Tenant, ServerName: desired.ClientServiceName(b) + "." + b.Namespace + ".svc",
		DialTimeout: forwardTimeout, IdleTimeout: forwardTimeout, SilenceTimeout: forwardTimeout / 3,
	}
	identity.Configure(&cfg)
	if slices.Contains(c.Args, "--verbose") {
		cfg.Log = slog.New(slog.NewTextHandler(a.env.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	conn, err := client.Dial(ctx, cfg)
	if err != nil {
		if _, rejected := errors.AsType[*client.Error](err); !rejected {
			err = cmp.Or(tunnel.Err(), err)
		}
		tunnel.Close()
		return nil, nil, err
	}
	return conn, func() {
		_ = conn.Close() // the command has already reported its result, so a close error is irrelevant
		tunnel.Close()
	}, nil
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
