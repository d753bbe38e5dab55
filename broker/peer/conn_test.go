package peer

import (
	"io"
	"net"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// Close does not wait for a peer that has stopped reading.
func TestCloseWhileStuck(t *testing.T) {
	t.Parallel()
	nw, nodes := onNetwork(t, func(*Config) {}, "a", "b")
	conn, err := nodes["a"].Dial(t.Context(), "b", KindRaft, "")
	if err != nil {
		t.Fatal(err)
	}
	nw.Cut("a", "b")
	// Fill every buffer on the path.
	if err := conn.SetWriteDeadline(time.Now().Add(500 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if n, err := io.CopyN(conn, zeros{}, 256<<20); !isTimeout(err) {
		t.Fatalf("%d bytes were taken, %v", n, err)
	}
	socket := &deadlineRecorder{Conn: conn.socket.Conn}
	conn.socket.Conn = socket
	start := time.Now()
	_ = conn.Close() // only its duration matters
	testkit.TimeLimit(t, "Close", time.Since(start), 3*time.Second)
	if socket.longest > 3*time.Second {
		t.Errorf("Close allowed a write to block for %v; TLS alone allows five seconds", socket.longest)
	}
}

// deadlineRecorder records the longest write timeout of a connection.
type deadlineRecorder struct {
	net.Conn
	longest time.Duration
}

func (r *deadlineRecorder) SetWriteDeadline(at time.Time) error {
	r.longest = max(r.longest, time.Until(at))
	return r.Conn.SetWriteDeadline(at)
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { return len(p), nil }
