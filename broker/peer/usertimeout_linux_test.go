package peer

import (
	"context"
	"errors"
	"io"
	"syscall"
	"testing"
	"time"
)

// Either end closes a connection whose peer has stopped reading. A failed host sends no FIN, so only a timeout can
// detect it.
func TestUnresponsiveConnectionIsClosed(t *testing.T) {
	t.Parallel()
	d := newTestCluster(t)
	hurry := func(c *Config) { c.DeadAfter = time.Second }
	a, b := d.node("a", hurry), d.node("b", hurry)
	failed := make(chan error, 1)
	b.Handle(KindFetch, func(_ context.Context, c *Conn) { // sends data that is never read
		_, err := io.Copy(c, zeros{})
		failed <- errors.Join(err, c.Close())
	})
	held := make(chan *Conn, 1)
	b.Handle(KindRaft, func(_ context.Context, c *Conn) { held <- c }) // never reads
	in, err := a.Dial(t.Context(), "b", KindFetch, "")
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	out, err := a.Dial(t.Context(), "b", KindRaft, "")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	defer func() { (<-held).Close() }()

	if err := out.SetWriteDeadline(time.Now().Add(2 * waitTimeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(out, zeros{}); !errors.Is(err, syscall.ETIMEDOUT) {
		t.Errorf("the side that dialed got %v", err)
	}
	select {
	case err := <-failed:
		if !errors.Is(err, syscall.ETIMEDOUT) {
			t.Errorf("the side that listens got %v", err)
		}
	case <-time.After(2 * waitTimeout):
		t.Error("the side that listens still waits")
	}
}
