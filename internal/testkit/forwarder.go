package testkit

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"felix.dev/felix/internal/transport/network"
)

// ForwardTCP listens on addr until the test ends, and forwards each connection to the first target that accepts it.
// If host is nil, it uses the operating system's sockets.
func ForwardTCP(t testing.TB, host network.Host, addr string, targets ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l, err := network.Listen(t.Context(), host, &net.ListenConfig{}, addr)
	var tasks sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		tasks.Wait()
	})
	Must(t, err)
	context.AfterFunc(ctx, func() { _ = l.Close() })
	tasks.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() { forward(ctx, host, in, targets) })
		}
	})
}

func forward(ctx context.Context, host network.Host, in net.Conn, targets []string) {
	for _, target := range targets {
		out, err := network.Dial(ctx, host, &net.Dialer{}, "tcp", target)
		if err != nil {
			continue
		}
		closeBoth := func() { _, _ = in.Close(), out.Close() }
		stop := context.AfterFunc(ctx, closeBoth)
		var copies sync.WaitGroup
		copies.Go(func() { _, _ = io.Copy(in, out); closeBoth() })
		copies.Go(func() { _, _ = io.Copy(out, in); closeBoth() })
		copies.Wait()
		stop()
		return
	}
	_ = in.Close()
}
