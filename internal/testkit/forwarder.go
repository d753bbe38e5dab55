package testkit

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
)

// ForwardTCP listens on addr until the test ends, and forwards each connection to the first target that accepts it.
func ForwardTCP(t testing.TB, addr string, targets ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", addr)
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
			tasks.Go(func() { forward(ctx, in, targets) })
		}
	})
}

func forward(ctx context.Context, in net.Conn, targets []string) {
	for _, target := range targets {
		out, err := (&net.Dialer{}).DialContext(ctx, "tcp", target)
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
