package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/internal/rules/clusterid"
	"felix.dev/felix/internal/testkit"
)

func withResumeOffset(c *Config) { c.ResumeOffset = func(uint64) uint64 { return 1 << 50 } }

func withRecovery(cluster string, survivor *testBroker) func(*Config) {
	return func(c *Config) {
		withResumeOffset(c)
		c.Recover = &Recovery{Cluster: cluster, Survivor: survivor.node}
	}
}

func finishRecovery(t *testing.T, h *testBroker) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := h.cluster.FinishRecovery(ctx, func(context.Context) error { return nil }); err != nil {
		t.Fatal(err)
	}
}

func requireFenced(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), "fenced") {
		t.Fatalf("got %v, want the broker fenced", err)
	}
	if errors.As(err, new(decommissionedError)) {
		t.Fatalf("fencing: got the requested stop %v, want a failure", err)
	}
}

func TestForcedRecoveryResumesAfterInterruptions(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		all := w.bootstrap(3)
		a, b, c := all[0], all[1], all[2]
		old := a.cluster.State().Cluster()
		request := withRecovery(old, b)
		b.stop()
		c.stop()
		if err := b.open(withRecovery("other", b)); !errors.Is(err, ErrForeign) {
			t.Fatalf("with the id of another cluster: %v", err)
		}
		if err := b.open(request); !errors.Is(err, ErrRefused) {
			t.Fatalf("while another member is running: %v", err)
		}
		a.stop()

		// A member that has the same request does not block the recovery.
		if err := a.open(request); err != nil {
			t.Fatal(err)
		}
		if err := b.open(request); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		requireFenced(t, a.cluster.Start(ctx))
		a.stop()
		b.stop() // before any Raft state has changed

		id := b.mustStart(withResumeOffset).cluster.State().Cluster()
		interrupted := errors.New("interrupted")
		if err := b.cluster.FinishRecovery(ctx, func(context.Context) error { return interrupted }); !errors.Is(err, interrupted) {
			t.Fatal(err)
		}
		a.wipe()
		if err := a.start(500*time.Millisecond, request, withBootstrap, withJoin(b)); err == nil {
			t.Fatal("a broker joined before the recovery had finished")
		}
		a.stop()
		b.stop()

		finishRecovery(t, b.mustStart(request))
		requireFenced(t, c.start(waitTimeout))
		c.stop()
		b.stop()
		requireFenced(t, c.start(waitTimeout)) // although the recovered cluster is down
		c.stop()

		b.mustStart(request)
		if got := b.cluster.State().Cluster(); got != id || !clusterid.Supersedes(id, old) || b.cluster.cfg.Book.Recovering() {
			t.Fatalf("cluster %s became %s and then %s", old, id, got)
		}
		c.wipe()
		a.mustStart(request, withBootstrap, withJoin(b))
		c.mustStart(withJoin(b))
		w.balanced(all...)
	})
}

func TestForcedRecoveryFencesAPartitionedMajority(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		// With one replica per group, the survivor has no state of two groups.
		single := func(c *Config) { c.Settings.Replicas = 1 }
		a := w.newBroker("a").mustStart(single, withBootstrap)
		b, c := w.newBroker("b").mustStart(withJoin(a)), w.newBroker("c").mustStart(withJoin(a))
		c.stop()
		testkit.Must(t, a.cluster.SetDraining(t.Context(), "b", true))
		w.net.Partition([]string{"a", "b"}, []string{"c"})
		finishRecovery(t, c.mustStart(withRecovery(a.cluster.State().Cluster(), c)))
		for group := uint32(1); group <= 3; group++ {
			if err := add(t.Context(), []*testBroker{c}, group); err != nil {
				t.Fatalf("group %d: %v", group, err)
			}
		}
		w.net.HealAll()
		for _, h := range []*testBroker{a, b} {
			w.waitUntil("the old member stops", func() error {
				if h.cluster.Err() == nil {
					return errAt(h, "is running")
				}
				return nil
			})
			requireFenced(t, h.cluster.Err())
		}
		if err := c.cluster.Err(); err != nil {
			t.Fatal(err)
		}
	})
}
