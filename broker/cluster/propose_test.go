package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/internal/testkit"
)

// Every broker proposes changes while the metadata leader is killed. Each acknowledged change is applied once,
// and each other change returns an error.
func TestChangesAcrossLeaderFailure(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		all := w.bootstrap(3)
		leader, _ := all[0].cluster.metadataLeader()
		var alive []*testBroker
		var dies *testBroker
		for _, h := range all {
			if h.node == leader {
				dies = h
			} else {
				alive = append(alive, h)
			}
		}
		type outcome struct {
			name catalog.Name
			r    catalog.Result
			err  error
		}
		const each = 20
		outcomes := make(chan outcome, each*len(alive))
		half := make(chan struct{})
		var wg sync.WaitGroup
		for i, h := range alive {
			wg.Go(func() {
				for n := range each {
					if i == 0 && n == each/2 {
						close(half)
					}
					name := catalog.Name{Tenant: "t", Namespace: h.node, Stream: fmt.Sprint("s", n)}
					r, err := h.cluster.Propose(t.Context(), catalog.CreateStream{
						Spec: catalog.StreamSpec{Name: name, Durability: catalog.Memory}, Incarnation: fmt.Sprintf("%032x", i*each+n),
						Places: []catalog.ShardPlace{{Owner: h.node}},
					})
					if err == nil && r.Err == nil { // the stream must be visible once the change is acknowledged
						_, err = h.cluster.State().Get(name)
					}
					outcomes <- outcome{name, r, err}
				}
			})
		}
		<-half
		dies.kill()
		wg.Wait()
		close(outcomes)
		for o := range outcomes {
			switch {
			case errors.Is(o.err, ErrOutcomeUnknown), errors.Is(o.err, ErrNoLeader):
			case o.err != nil, o.r.Err != nil, !o.r.Created:
				t.Errorf("%v: %+v, %v", o.name, o.r, o.err)
			default:
				if _, err := alive[0].cluster.State().Get(o.name); err != nil {
					w.waitUntil("it is everywhere", func() error {
						_, err := alive[0].cluster.State().Get(o.name)
						return err
					})
				}
			}
		}
		dies.mustStart()
		w.converged(all...)
	})
}

func TestSync(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		all := w.bootstrap(3)
		for i := range 10 {
			n := 100 + i
			if _, err := all[i%3].cluster.Propose(t.Context(), catalog.SetSettings{Settings: catalog.Settings{MaxStreams: n}}); err != nil {
				t.Fatal(err)
			}
			other := all[(i+1)%3].cluster
			if err := w.retry(func() error { return other.Sync(t.Context()) }); err != nil {
				t.Fatal(err)
			}
			if got := other.State().Settings().MaxStreams; got != n {
				t.Errorf("got %d, want %d", got, n)
			}
		}
	})
}

func TestErrorsRoundTrip(t *testing.T) {
	for _, code := range []Code{
		CodeNoLeader, CodeOutcomeUnknown, CodeBusy, CodeClosed, CodeNotFound, CodeInvalid, CodeRefused, CodeForeign, CodeTaken, CodeRemoved,
		CodeVersion, CodeDamaged,
	} {
		e := &Error{Code: code, Message: "so", Retry: true}
		told := fromPeerError(toPeerError(fmt.Errorf("at: %w", e)))
		if !errors.Is(told, &Error{Code: code}) || isPermanent(told) || told.Error() != "cluster: so" {
			t.Errorf("%s became %v", code, told)
		}
	}
	for _, err := range []error{context.Canceled, &peer.Error{Code: peer.CodeTimeout}, nil} {
		if got := fromPeerError(toPeerError(err)); !errors.Is(got, err) {
			t.Errorf("%v became %v", err, got)
		}
	}
}

func TestUnknownOutcomeErrors(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want bool
	}{
		{fmt.Errorf("call: %w", peer.ErrUnreachable), false},
		{fmt.Errorf("call: %w", peer.ErrUnanswered), true},
		{&peer.RefusedError{Reason: peer.RefusedCluster}, false},
		{&peer.Error{Code: peer.CodeUnknownMethod, Retry: true}, false},
		{&peer.Error{Code: peer.CodeTimeout}, true},
		{&peer.Error{Code: peer.CodeInternal}, true},
		{retryableError(CodeNoLeader, "no"), false},
		{retryableError(CodeOutcomeUnknown, "hm"), true},
	} {
		if got := outcomeUnknown(tc.err); got != tc.want {
			t.Errorf("%v: got %v", tc.err, got)
		}
	}
}

func TestConfigIsChecked(t *testing.T) {
	var c Config
	c.Timings.Retry = -time.Second
	err := c.Validate()
	if err == nil {
		t.Fatal("an empty configuration is fine")
	}
	for _, part := range []string{"node id", "Book, Peer, Node and NewMachine are required", "negative"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q is missing in %v", part, err)
		}
	}
}

func TestAllSupportRequiresAReportFromEveryBroker(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newTestCluster(t).newBroker("a").mustStart(withBootstrap).cluster
		version := catalog.Knows()
		if !c.AllSupport(version) || c.AllSupport(version+1) {
			t.Error("a cluster of one must support exactly the versions of its broker")
		}
		if err := resultError(c.Propose(t.Context(), catalog.RegisterBroker{Broker: catalog.Broker{NodeID: "b", Instance: "1", Peer: c.cfg.Broker.Peer}})); err != nil {
			t.Fatal(err)
		}
		for _, reported := range []int{version - 1, version} {
			if c.AllSupport(version) {
				t.Errorf("supported before b reported version %d", reported)
			}
			c.peers.recordReport(&report{Node: "b", Instance: "1", Supported: capability.Version(reported)})
		}
		if !c.AllSupport(version) {
			t.Error("not supported after every broker reported the version")
		}
	})
}

func TestBarrierWaitsForAnAbandonedProposal(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newTestCluster(t).bootstrap(1)[0].cluster
		testkit.Must(t, c.Barrier(t.Context()))
		_, data, err := newEntry(catalog.SetSettings{Settings: catalog.Settings{MaxStreams: 7}}, 0, noon)
		testkit.Must(t, err)
		c.meta.Load().Propose(data)
		testkit.Must(t, c.Barrier(t.Context()))
		if got := c.State().Settings().MaxStreams; got != 7 {
			t.Errorf("the limit after the barrier is %d, want 7", got)
		}
	})
}
