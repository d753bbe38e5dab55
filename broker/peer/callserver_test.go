package peer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// The handler's context is cancelled when the caller gives up.
func TestCallerCancelsHandler(t *testing.T) {
	d := newTestCluster(t)
	a, b := d.node("a"), d.node("b")
	entered, left := make(chan time.Duration), make(chan error)
	b.HandleCall("wait", func(ctx context.Context, _ string, _ json.RawMessage) (any, error) {
		deadline, _ := ctx.Deadline()
		entered <- time.Until(deadline)
		<-ctx.Done()
		left <- ctx.Err()
		return nil, ctx.Err()
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	failed := make(chan error, 1)
	go func() { failed <- a.Call(ctx, "b", "wait", nil, nil) }()
	if left := <-entered; left < 59*time.Minute || left > time.Hour {
		t.Errorf("the handler has %v, the caller had an hour", left)
	}
	cancel()
	if err := <-failed; !errors.Is(err, context.Canceled) || !errors.Is(err, ErrUnanswered) {
		t.Errorf("the caller gets %v", err)
	}
	if err := <-left; !errors.Is(err, context.Canceled) {
		t.Errorf("the handler gets %v", err)
	}
}

// Malformed requests receive an error response where possible, and close the connection.
func TestHostileCaller(t *testing.T) {
	t.Parallel()
	d := newTestCluster(t)
	listen := func(node string, timeout time.Duration) *Transport {
		b := d.node(node, func(c *Config) {
			c.CallTimeout, c.IdleTimeout, c.MaxCallBytes = timeout, timeout/2, 128<<10
		})
		b.HandleCall("ok", func(context.Context, string, json.RawMessage) (any, error) { return "fine", nil })
		return b
	}
	patient, hurried := listen("patient", waitTimeout), listen("hurried", 200*time.Millisecond)
	a := d.node("a")
	ok := request{timeout: waitTimeout, method: "ok", body: []byte("null")}
	noTime := ok.encode()
	clear(noTime[4:8])
	notJSON := request{timeout: waitTimeout, method: "ok", body: []byte("{")}
	large := request{timeout: waitTimeout, method: "ok", body: make([]byte, 200<<10)}
	halfLarge := large.encode()[:1000]
	halfLarge[1], halfLarge[2] = 1, 0xff // a length within the limit

	for _, c := range []struct {
		name string
		text []byte
		want []string // one for each response
		ends bool     // the connection then closes immediately
	}{
		{"one after the other", append(ok.encode(), ok.encode()...), []string{`"fine"`, `"fine"`}, false},
		{"no time", noTime, []string{`"fine"`}, false},
		{"not json", notJSON.encode(), []string{CodeBadRequest}, false},
		{"huge announcement", []byte{0xff, 0xff, 0xff, 0xff, 1, 2, 3}, []string{CodeTooLarge}, true},
		{"huge body", large.encode(), []string{CodeTooLarge}, true},
		{"frame without a header", []byte{0, 0, 0, 1, 9}, []string{CodeBadRequest}, true},
		{"silence", nil, nil, true},
		{"half a call", ok.encode()[:10], nil, true},
		{"half a large call", halfLarge, nil, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			to := "patient"
			if c.want == nil {
				to = "hurried"
			}
			conn, err := a.Dial(t.Context(), to, KindCall, "")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			go send(conn, string(c.text)) // the connection may close during the write
			if err := conn.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
				t.Fatal(err)
			}
			for _, want := range c.want {
				r, err := readResponse(conn, 1<<20)
				if err != nil || !strings.Contains(string(r.body), want) {
					t.Errorf("answered %q, %v, want %s", r.body, err, want)
				}
			}
			if c.ends {
				if said := wantEnd(t, conn); len(said) > 0 {
					t.Errorf("there is %q more", said)
				}
			}
		})
	}
	for _, b := range []*Transport{patient, hurried} {
		testkit.Eventually(t, "nothing is left of them", func() bool { return connCount(b) == 0 })
		if !b.largeCallBudget.TryAcquire(maxLargeCalls * int64(b.cfg.MaxCallBytes)) {
			t.Error("memory of calls is still held")
		}
	}
}

// The server closes the connection of a caller that does not read its responses.
func TestCallerThatDoesNotRead(t *testing.T) {
	t.Parallel()
	d := newTestCluster(t)
	a, b := d.node("a"), d.node("b", func(c *Config) { c.CallTimeout = 200 * time.Millisecond })
	b.HandleCall("large", func(context.Context, string, json.RawMessage) (any, error) { return strings.Repeat("x", 3<<20), nil })
	conn, err := a.Dial(t.Context(), "b", KindCall, "")
	if err != nil {
		t.Fatal(err)
	}
	r := request{timeout: time.Second, method: "large", body: []byte("null")}
	var writing sync.WaitGroup
	defer writing.Wait()
	defer conn.Close()
	writing.Go(func() {
		for range 100 {
			if _, err := conn.Write(r.encode()); err != nil {
				return
			}
		}
	})
	testkit.Eventually(t, "it is let go", func() bool { return connCount(b) == 0 })
}

// failingReader returns its errors in order, and then io.EOF.
type failingReader []error

func (r *failingReader) Read([]byte) (int, error) {
	if len(*r) == 0 {
		return 0, io.EOF
	}
	err := (*r)[0]
	*r = (*r)[1:]
	return 0, &net.OpError{Op: "read", Err: err}
}

// ETIMEDOUT is a timeout like an expired deadline, but it means that the connection is dead.
func TestTimedOutConnectionEndsRunningCall(t *testing.T) {
	t.Parallel()
	conn, other := net.Pipe()
	defer conn.Close()
	defer other.Close()
	s := &callServer{t: &Transport{}, c: &Conn{Conn: conn}, r: bufio.NewReader(&failingReader{os.ErrDeadlineExceeded, syscall.ETIMEDOUT})}
	s.busy.Store(true)
	if err := s.awaitRequest(t.Context()); !errors.Is(err, syscall.ETIMEDOUT) {
		t.Errorf("await returned %v, want ETIMEDOUT", err)
	}
}
