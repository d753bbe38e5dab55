package peer

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// countingConn hides the file descriptor, so that every system call is a Write.
type countingConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestLargeWritesShareSystemCalls(t *testing.T) {
	t.Parallel()
	var writes atomic.Int64
	d := newTestCluster(t)
	d.node("b").Handle(KindRaft, echo)
	a := d.node("a", func(c *Config) {
		c.DialNet = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
			return countingConn{conn, &writes}, err
		}
	})
	conn, err := a.Dial(t.Context(), "b", KindRaft, "")
	testkit.Must(t, err)
	defer conn.Close()
	testkit.Must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	for _, c := range []struct{ size, calls int }{{recordBytes + 1, 1}, {corkBytes, 1}, {corkBytes + 1, 2}, {40 * corkBytes, 40}} {
		sent, received := make([]byte, c.size), make([]byte, c.size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
		var reading sync.WaitGroup
		reading.Go(func() { _, _ = io.ReadFull(conn, received) })
		writes.Store(0)
		n, err := conn.Write(sent)
		reading.Wait()
		if n != c.size || err != nil || !bytes.Equal(sent, received) || writes.Load() != int64(c.calls) {
			t.Errorf("%d bytes: wrote %d in %d calls, want %d calls; equal: %v, error: %v", c.size, n, writes.Load(), c.calls, bytes.Equal(sent, received), err)
		}
	}
}

func TestCloseInterruptsALargeWrite(t *testing.T) {
	t.Parallel()
	nw, nodes := onNetwork(t, func(*Config) {}, "a", "b")
	conn, err := nodes["a"].Dial(t.Context(), "b", KindRaft, "")
	testkit.Must(t, err)
	nw.Cut("a", "b")
	failed := make(chan error)
	go func() {
		_, err := conn.Write(make([]byte, 64<<20))
		failed <- err
	}()
	testkit.Eventually(t, "the write has started", func() bool {
		idle := conn.socket.mu.TryLock()
		if idle {
			conn.socket.mu.Unlock()
		}
		return !idle
	})
	_ = conn.Close()
	if <-failed == nil {
		t.Error("the write succeeded")
	}
}
