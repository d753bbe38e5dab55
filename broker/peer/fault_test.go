package peer

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/peer/faultnet"
	"felix.dev/felix/internal/testkit"
)

// onNetwork starts nodes that are connected by a network with injectable faults.
func onNetwork(t *testing.T, change func(*Config), names ...string) (*faultnet.Network, map[string]*Transport) {
	t.Helper()
	d, nw, nodes := newTestCluster(t), faultnet.New(t, testkit.Seed(t)), map[string]*Transport{}
	for _, name := range names {
		n := nw.Node(name)
		tr := d.node(name, func(c *Config) {
			c.DialNet, c.Resolve = n.Dial, n.Resolve
			change(c)
		})
		n.SetAddr(tr.Addr().String())
		tr.Handle(KindRaft, echo)
		tr.HandleCall("ok", func(context.Context, string, json.RawMessage) (any, error) { return name, nil })
		nodes[name] = tr
	}
	return nw, nodes
}

// Every operation across a partition returns by its deadline.
func TestOperationsTimeOutInPartition(t *testing.T) {
	t.Parallel()
	nw, nodes := onNetwork(t, func(*Config) {}, "a", "b", "c")
	a := nodes["a"]
	call := func(to string, within time.Duration) (who string, err error) {
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		err = a.Call(ctx, to, "ok", nil, &who)
		return who, err
	}
	const short, enough = 100 * time.Millisecond, 2 * time.Second // enough allows sending even on a busy host
	if who, err := call("b", waitTimeout); err != nil || who != "b" {
		t.Fatal(who, err)
	}
	conn, err := a.Dial(t.Context(), "b", KindRaft, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, cut := range []func(){
		func() { nw.Cut("a", "b") }, func() { nw.CutOneWay("a", "b") }, func() { nw.CutOneWay("b", "a") },
	} {
		cut()
		// A call on the existing connection has an unknown outcome.
		if _, err := call("b", enough); !errors.Is(err, ErrUnanswered) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call got %v", err)
		}
		if _, err := call("b", short); !errors.Is(err, ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call that needs a new connection got %v", err)
		}
		if _, err := call("c", waitTimeout); err != nil {
			t.Errorf("a call to another one: %v", err)
		}
		nw.HealAll()
		if who, err := call("b", waitTimeout); err != nil || who != "b" {
			t.Errorf("after it: %q, %v", who, err)
		}
	}
	nw.Cut("a", "b")
	if err := conn.Close(); err != nil {
		t.Error(err)
	}
}

// After a peer's connections die silently, only one call fails, however many connections were idle.
func TestSilentlyDeadConnectionsFailOneCall(t *testing.T) {
	t.Parallel()
	nw, nodes := onNetwork(t, func(*Config) {}, "a", "b")
	a, b := nodes["a"], nodes["b"]
	meet := make(chan struct{})
	b.HandleCall("meet", func(context.Context, string, json.RawMessage) (any, error) { // two concurrent calls need two connections
		select {
		case meet <- struct{}{}:
		case <-meet:
		}
		return nil, nil
	})
	var calls sync.WaitGroup
	for range 2 {
		calls.Go(func() {
			if err := a.Call(t.Context(), "b", "meet", nil, nil); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	nw.Strand("a", "b")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // long enough to send the call
	defer cancel()
	if err := a.Call(ctx, "b", "ok", nil, nil); !errors.Is(err, ErrUnanswered) {
		t.Errorf("got %v", err)
	}
	if err := a.Call(t.Context(), "b", "ok", nil, nil); err != nil {
		t.Errorf("the next one got %v", err)
	}
}

// Dialing an isolated node times out even if the context has no deadline.
func TestDialTimeout(t *testing.T) {
	nw, nodes := onNetwork(t, func(c *Config) { c.HandshakeTimeout = 50 * time.Millisecond }, "a", "b")
	nw.Isolate("b")
	if c, err := nodes["a"].Dial(t.Context(), "b", KindRaft, ""); !errors.Is(err, ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, %v", c, err)
	}
}

// With random connection failures, each call either succeeds or fails with a transport error.
func TestFlakyConnections(t *testing.T) {
	t.Parallel()
	nw, nodes := onNetwork(t, func(*Config) {}, "a", "b")
	nw.Flaky("a", "b", 5)
	good := 0
	for range 100 {
		var who string
		err := nodes["a"].Call(t.Context(), "b", "ok", nil, &who)
		switch {
		case err == nil && who == "b":
			good++
		case err == nil:
			t.Errorf("got the answer %q", who)
		case !errors.Is(err, ErrUnanswered) && !errors.Is(err, ErrUnreachable):
			t.Errorf("got %v", err)
		}
	}
	if good == 0 {
		t.Error("no call came through")
	}
	nw.HealAll()
	testkit.Eventually(t, "all is well", func() bool { return nodes["a"].Call(t.Context(), "b", "ok", nil, nil) == nil })
}
