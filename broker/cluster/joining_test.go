package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
)

// A broker with another cluster's data fails to join, and reports why.
func TestJoinRejectsDataOfAnotherCluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		a, x := w.newBroker("a").mustStart(withBootstrap), w.newBroker("x").mustStart(withBootstrap)
		x.stop()
		x.mustStart(withJoin(a)) // it has a cluster already and ignores the join list
		// A member whose cluster is unreachable tries the join list.
		y := w.newBroker("y")
		y.mustStart(withJoin(x))
		w.converged(x, y)
		x.stop()
		y.stop()
		if err := y.start(waitTimeout, withJoin(a)); !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), a.cluster.State().Cluster()) {
			t.Errorf("got %v", err)
		}
		if n := len(a.cluster.State().Brokers()); n != 1 {
			t.Errorf("the cluster has %d brokers", n)
		}
	})
}

// A broker with standalone streams cannot join an existing cluster.
func TestJoinRejectsStandaloneStreams(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		a := w.newBroker("a").mustStart(withBootstrap)
		single, err := catalog.Open(catalog.Config{InMemory: true})
		if err != nil {
			t.Fatal(err)
		}
		name := catalog.Name{Tenant: "t", Namespace: "n", Stream: "s"}
		if _, _, err := single.Create(catalog.StreamSpec{Name: name}, ""); err != nil {
			t.Fatal(err)
		}
		own := func(c *Config) { c.Import = single.State() }
		if err := w.newBroker("b").start(waitTimeout, withJoin(a), own); !errors.Is(err, ErrForeign) {
			t.Errorf("got %v", err)
		}
		c := w.newBroker("c").mustStart(withBootstrap, own)
		e, err := c.cluster.State().Get(name)
		if err != nil || len(e.Places) != 1 || e.Places[0].Owner != "c" || c.cluster.State().Importing() {
			t.Errorf("founding with streams: %+v, %v", e, err)
		}
	})
}

// The node id of a data directory cannot change.
func TestNodeIDCannotChange(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		a := w.newBroker("a").mustStart(withBootstrap)
		a.stop()
		b := &testBroker{w: w, node: "b", instance: a.instance, disk: a.disk}
		if err := b.start(waitTimeout); !errors.Is(err, ErrForeign) {
			t.Errorf("got %v", err)
		}
	})
}

// Brokers that start at once with the same configuration form one cluster, in any order.
func TestConcurrentStartFormsOneCluster(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		var all []*testBroker
		for _, node := range []string{"a", "b", "c"} {
			all = append(all, w.newBroker(node))
		}
		list := withJoin(all...)
		for i, h := range all {
			// Even two bootstrap brokers do not create two clusters.
			if err := h.open(list, func(c *Config) { c.Found = i < 2 }); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		started := make(chan error, len(all))
		for _, h := range slices.Backward(all) {
			go func() { started <- h.cluster.Start(ctx) }()
		}
		for range all {
			if err := <-started; err != nil {
				t.Fatal(err)
			}
		}
		w.converged(all...)
	})
}

// A broker does not bootstrap while a join address is unresponsive, because that address may belong to a
// cluster.
func TestNoBootstrapWhileJoinAddressIsUnresponsive(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		a, b := w.newBroker("a"), w.newBroker("b")
		err := a.start(time.Second, withBootstrap, withJoin(a, b))
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "b.test:1") {
			t.Errorf("got %v", err)
		}
		if a.cluster.State().Cluster() != "" {
			t.Error("it has founded a cluster")
		}
	})
}

// A broker that has lost its metadata group state does not rejoin as if it were new.
func TestLostMetadataPreventsRejoin(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		all := w.bootstrap(3)
		all[1].stop()
		path := filepath.Join(dataDir, BookName)
		book, err := vfs.ReadFile(all[1].disk, path)
		testkit.Must(t, err)
		all[1].disk = w.newDisk()
		testkit.Must(t, vfs.WriteFileAtomic(all[1].disk, path, book, 0o600))
		err = all[1].start(waitTimeout)
		var e *Error
		if !errors.As(err, &e) || e.Code != CodeDamaged {
			t.Errorf("got %v", err)
		}
	})
}

// Brokers restart one at a time, each once the others are in sync. No applied entry is lost.
func TestRollingRestart(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		all := w.bootstrap(3)
		counted := 0
		for _, h := range all {
			for range 10 {
				if err := add(t.Context(), all, 1); err != nil {
					t.Fatal(err)
				}
				counted++
			}
			h.stop()
			w.waitUntil("the others say that no other may be stopped", func() error {
				for _, other := range all {
					if other == h {
						continue
					}
					for _, b := range other.cluster.Status(t.Context()).Brokers {
						if b.NodeID != h.node && b.CanStop {
							return errAt(other, "says that %s can stop", b.NodeID)
						}
					}
				}
				return nil
			})
			h.mustStart()
			w.converged(all...)
		}
		for _, h := range all {
			w.waitUntil("everything is there", func() error {
				if n := h.machines.sum(1); n != counted {
					return errAt(h, "has counted %d of %d", n, counted)
				}
				return nil
			})
		}
	})
}

// A corrupt Raft file is reported and stops the broker, which can then be rebuilt from the others.
func TestCorruptRaftFiles(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		all := w.bootstrap(3)
		for _, group := range []string{"g0", "g1"} {
			all[2].stop()
			file := filepath.Join(dataDir, "groups", group, "stable.bolt")
			if err := vfs.WriteFileAtomic(all[2].disk, file, []byte("this is not a state file, and never was"), 0o600); err != nil {
				t.Fatal(err)
			}
			err := all[2].start(waitTimeout)
			if err == nil {
				select {
				case <-all[2].cluster.Done():
					err = all[2].cluster.Err()
				case <-time.After(waitTimeout):
				}
			}
			if err == nil || !strings.Contains(err.Error(), file) {
				t.Errorf("%s: got %v", group, err)
			}
			all[2].stop()
			all[2].wipe()
			all[2].mustStart(withJoin(all[0]))
			w.converged(all...)
		}
	})
}

// The bootstrap broker leads the metadata group before it has created the cluster in the catalog.
func TestJoinDuringBootstrapIsRetryable(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		a, b := w.newBroker("a"), w.newBroker("b")
		if err := errors.Join(a.open(withBootstrap), b.open(withJoin(a))); err != nil {
			t.Fatal(err)
		}
		if err := a.cluster.openMetadata(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		w.waitUntil("a leads the metadata group", func() error { return a.cluster.confirmCatalog(t.Context()) })
		if _, err := a.cluster.admitBroker(t.Context(), joinRequest{Protocol: protocolVersion, Broker: b.cluster.cfg.Broker}); err == nil || isPermanent(err) {
			t.Errorf("got %v, want a retryable error", err)
		}
	})
}

func TestRemovalCheckDoesNotDelayTheCatchUp(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		all := newTestCluster(t).bootstrap(2)
		leader, starting := all[0].cluster, all[1].cluster
		checking := make(chan struct{}, 1)
		leader.cfg.Peer.HandleCall(methodJoin, func(ctx context.Context, _ string, _ json.RawMessage) (any, error) {
			select {
			case checking <- struct{}{}:
			default:
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		const entries = 10
		applied, _ := leader.machine.appliedIndex()
		caughtUp := make(chan error)
		go func() { caughtUp <- starting.catchUpCatalog(t.Context(), applied+entries) }()

		<-checking
		for range entries {
			testkit.Must(t, leader.SetDraining(t.Context(), "b", false))
		}
		committed := time.Now()
		testkit.Must(t, <-caughtUp)
		if got := time.Since(committed); got > time.Second {
			t.Errorf("catch up while a join request is unanswered: got a delay of %v, want at most 1s", got)
		}
	})
}
