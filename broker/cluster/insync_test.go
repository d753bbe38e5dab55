package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// A restarted broker reports that it is out of sync until the leaders confirm that it has caught up.
func TestRestartedBrokerReportsOutOfSync(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		all := w.bootstrap(3)
		upToDate := func(h *testBroker) func() error {
			return func() error {
				if lacks := h.cluster.Lacks(); len(lacks) > 0 {
					return errAt(h, "lacks %q", lacks)
				}
				return nil
			}
		}
		for _, h := range all {
			w.waitUntil("all is well", upToDate(h))
		}
		w.net.Isolate("c")
		w.waitUntil("it notices that it is cut off", func() error {
			// A leadership transfer also makes Lacks return a reason, before any time has passed.
			for node, last := range all[2].cluster.peers.lastReports() {
				if last.failure == "" {
					return errAt(all[2], "status exchange with %s: got no failure, want one", node)
				}
			}
			if upToDate(all[2])() == nil {
				return errors.New("it lacks nothing")
			}
			return nil
		})
		for range 300 {
			if err := add(t.Context(), all[:2], 1); err != nil {
				t.Fatal(err)
			}
		}
		w.net.HealAll()
		w.waitUntil("it has caught up", func() error {
			if err := upToDate(all[2])(); err != nil {
				return err
			}
			// A member that counts as caught up lacks at most 128 entries.
			if n := all[2].machines.sum(1); n < 300-128 {
				t.Fatalf("it lacks nothing, and has counted %d", n)
			}
			return nil
		})
		all[1].stop()
		all[1].mustStart()
		w.waitUntil("it is up to date after a restart", upToDate(all[1]))
		all[0].stop()
		if err := all[0].open(); err != nil {
			t.Fatal(err)
		}
		if lacks := all[0].cluster.Lacks(); len(lacks) != 1 || !strings.Contains(lacks[0], "not loaded yet") {
			t.Errorf("before it has started it lacks %q", lacks)
		}
	})
}

// After a short restart, the leaders still have a recent acknowledgement from the broker's previous process.
func TestRestartedBrokerIsInSyncOnlyAfterReplicationResumes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		all := newTestCluster(t).bootstrap(3)
		restarted := all[2]
		isInSync := func() bool {
			ready, brokers := restarted.cluster.Lacks() == nil, all[0].cluster.Status(t.Context()).Brokers
			inSync, nextCanStop := brokers[2].InSync, brokers[1].CanStop
			for _, group := range restarted.cluster.State().Groups() {
				if g, open := restarted.cluster.Group(group.ID); (!open || g.State().Commit == 0) && (ready || inSync || nextCanStop) {
					t.Fatalf("before group %d has resumed: got ready %t, in sync %t, next can stop %t; want none", group.ID, ready, inSync, nextCanStop)
				}
			}
			return ready && inSync && nextCanStop
		}
		for range 3 { // the first stop transfers leaderships, and a new leader has no earlier acknowledgement
			restarted.stop()
			restarted.mustStart()
			for began := time.Now(); !isInSync(); time.Sleep(10 * time.Millisecond) {
				if time.Since(began) > waitTimeout {
					t.Fatalf("wait until in sync: got %q, want no reasons", restarted.cluster.Lacks())
				}
			}
		}
	})
}
