package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

// A long lease stands in for a paused process: a still acts as the leader after the others have replaced it.
func TestDeposedMetadataLeaderDoesNotTrustItsCatalog(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.leases = map[string]time.Duration{"a": time.Minute}
		all := w.bootstrap(4)
		a, b, d := all[0], all[1], all[3]
		w.waitUntil("a leads the metadata group", func() error {
			return errors.Join(b.cluster.TransferLeader(t.Context(), catalog.MetadataGroup, "a"), a.cluster.Barrier(t.Context()))
		})
		testkit.Must(t, d.cluster.Sync(t.Context()))
		w.net.Partition([]string{"a", "d"}, []string{"b", "c", "e"})
		time.Sleep(5 * time.Second)
		e := w.newBroker("e").mustStart(withJoin(b))

		for _, h := range []*testBroker{a, d} {
			if leader, _ := h.cluster.metadataLeader(); leader != "a" {
				t.Fatalf("%s follows %q", h.node, leader)
			}
			if err := h.cluster.Sync(t.Context()); !errors.Is(err, ErrNoLeader) {
				t.Errorf("sync on %s: %v", h.node, err)
			}
		}
		registered, _ := e.cluster.State().Broker("e")
		rejoin := joinRequest{Protocol: protocolVersion, Broker: registered, Cluster: e.cluster.State().Cluster()}
		if _, err := a.cluster.admitBroker(t.Context(), rejoin); !errors.Is(err, ErrNoLeader) {
			t.Errorf("rejoin of a broker that a does not know: %v", err)
		}
		if err := a.cluster.Balance(t.Context()); !errors.Is(err, ErrNoLeader) {
			t.Errorf("balance: %v", err)
		}

		w.net.HealAll()
		w.waitUntil("a syncs its catalog", func() error { return a.cluster.Sync(t.Context()) })
		if _, ok := a.cluster.State().Broker("e"); !ok {
			t.Error("the catalog lacks broker e")
		}
	})
}

// A follower can apply a change, and act on it, before the leader does.
func TestSyncIncludesChangesThatTheLeaderHasNotApplied(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		all := newTestCluster(t).bootstrap(3)
		i := slices.IndexFunc(all, func(h *testBroker) bool { return h.cluster.meta.Load().State().Leading })
		leader, follower := all[i].cluster, all[(i+1)%3].cluster
		testkit.Must(t, leader.Sync(t.Context()))
		synctest.Wait()
		stall, resume := context.WithCancel(t.Context())
		defer resume()
		notify := leader.machine.onChange
		leader.machine.onChange = func(st *catalog.State) {
			<-stall.Done()
			notify(st)
		}
		for _, n := range []int{7, 8} {
			_, data, err := newEntry(catalog.SetSettings{Settings: catalog.Settings{MaxStreams: n}}, 0, noon)
			testkit.Must(t, err)
			leader.meta.Load().Propose(data)
		}
		time.Sleep(500 * time.Millisecond)
		if got := follower.State().Settings().MaxStreams; got != 8 {
			t.Fatalf("the follower's limit is %d, want 8", got)
		}
		time.AfterFunc(100*time.Millisecond, resume)
		testkit.Must(t, leader.Sync(t.Context()))
		if got := leader.State().Settings().MaxStreams; got != 8 {
			t.Errorf("the leader's limit is %d, want 8", got)
		}
	})
}
