//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
)

// maxReadyLag is the number of entries by which a ready broker may lag under load, which is less than a second's worth.
const maxReadyLag = 500

// All brokers are restarted under load, each when the previous one is ready. A ready broker has caught up, and no record
// is lost, duplicated or reordered.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.Create(chaoskit.StreamQuorum, "Quorum")
		w := chaoskit.NewLoad(c)
		for _, m := range c.Members {
			w.Follow(chaoskit.StreamQuorum, 0, m)
		}
		w.Publish(chaoskit.Flow{Stream: chaoskit.StreamQuorum, Via: c.Members[0], Client: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 4}, Burst: 32, Pause: 5 * time.Millisecond}, rng)
		for range 2 {
			for i := range c.Members {
				w.AwaitProgress()
				p := simulated(c.Members[i])
				p.terminate()
				w.RunFor(rng, 0, time.Second)
				p.Spawn()
				c.UntilReady(p)
				s, err := c.Status()
				if err != nil {
					t.Fatal(err)
				}
				for _, g := range s.Groups {
					for _, m := range g.Members {
						if m.Node == p.Name && m.Lag > maxReadyLag {
							t.Errorf("broker %s says that it is ready and is %d entries behind in group %d", p.Name, m.Lag, g.Group)
						}
					}
				}
				c.Until("the next one can stop", func() bool { // as the operator does in a rolling restart
					s, err := c.Status()
					next := c.Members[(i+1)%len(c.Members)].NodeID()
					for _, b := range s.Brokers {
						if b.Node == next {
							return err == nil && b.CanStop
						}
					}
					return false
				})
			}
		}
		w.Until("ten thousand are acknowledged", func() bool { return w.AckCount() >= 10_000 })
		w.Finish()
	})
}

// A follower loses its volume, and the leader is killed at once. The empty follower must not vote, so no acknowledged
// record is lost.
func TestVolumeWiped(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.Create(chaoskit.StreamQuorum, "Quorum")
		w := chaoskit.NewLoad(c)
		w.Follow(chaoskit.StreamQuorum, 0, c.Members[0])
		for range 3 {
			c.StartAll()
			c.UntilInSync()
			stop := w.Publish(chaoskit.Flow{Stream: chaoskit.StreamQuorum, Via: c.Members[0], Client: client.PublisherConfig{Idempotent: true}, Burst: 16}, rng)
			w.AwaitProgress()
			leader := c.Leader(chaoskit.StreamQuorum, 0)
			wiped := simulated(c.Others(leader)[rng.IntN(2)])
			wiped.Kill()
			w.AwaitProgress() // acknowledged by the other two brokers
			wiped.ReplaceVolume()
			wiped.Spawn()
			leader.Kill()
			w.RunFor(rng, time.Second, 3*time.Second)
			leader.Spawn()
			w.AwaitProgress()
			stop()
		}
		c.StartAll()
		c.UntilInSync()
		w.Finish()
	})
}

// A broker with the data of another cluster is not admitted, and reports why.
func TestForeignDataIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startSimulated(t, 3, testkit.Rand(t))
		c.Create(chaoskit.StreamQuorum, "Quorum")
		publishAll(c, c.Dial(c.Members[0]), chaoskit.StreamQuorum, 0, 10, 1)
		stranger := simulated(startSimulated(t, 1, testkit.Rand(t)).Members[0])
		stranger.terminate()
		// The broker has a certificate of this cluster, and the name of a member.
		away := simulated(c.Members[2])
		away.terminate()
		away.RestoreVolume(stranger.Disk().FS)
		mismatch := &logMatcher{text: "cluster id mismatch"}
		away.Config.Log = slog.New(slog.NewMultiHandler(c.Sim.Log.Handler(), slog.NewTextHandler(mismatch, nil)))
		away.Spawn()
		c.Until("the broker is rejected", func() bool { return mismatch.found.Load() || away.Err() != nil })
		s, err := c.Status()
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range s.Brokers {
			if b.Node == away.Name && b.Up {
				t.Errorf("it was taken in: %+v", b)
			}
		}
		expect(c, subscribe(c, c.Dial(c.Members[0]), chaoskit.StreamQuorum, client.Earliest()), 0, 10)
	})
}

// logMatcher records whether a log has contained a lowercase text.
type logMatcher struct {
	text  string
	found atomic.Bool
}

func (m *logMatcher) Write(line []byte) (int, error) {
	if strings.Contains(strings.ToLower(string(line)), m.text) {
		m.found.Store(true)
	}
	return len(line), nil
}

// A removed broker that restarts with its data changes no leader or term.
func TestRemovedBrokerReturns(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startSimulated(t, 4, testkit.Rand(t))
		c.Create(chaoskit.StreamQuorum, "Quorum")
		gone := simulated(c.Members[3])
		publishAll(c, c.Dial(c.Members[0]), chaoskit.StreamQuorum, 0, 10, 1)
		ctx, cancel := context.WithTimeout(t.Context(), chaoskit.WaitTimeout)
		defer cancel()
		if err := c.Admin(c.Members[0]).DrainBroker(ctx, gone.Name, "drain"); err != nil {
			t.Fatal(err)
		}
		c.UntilDrained(gone)
		gone.Kill()
		if err := c.Admin(c.Members[0]).RemoveBroker(ctx, gone.Name, false, "remove"); err != nil {
			t.Fatal(err)
		}
		c.Members = c.Members[:3]
		c.UntilInSync()
		untilBalanced(c) // otherwise rebalancing might move a leader during the test
		before, err := c.Status()
		if err != nil {
			t.Fatal(err)
		}
		gone.Spawn()
		time.Sleep(10 * time.Second)
		publishAll(c, c.Dial(c.Members[1]), chaoskit.StreamQuorum, 10, 20, 1)
		after, err := c.Status()
		if err != nil {
			t.Fatal(err)
		}
		if b, a := terms(&before), terms(&after); b != a {
			t.Errorf("terms were %s and are %s", b, a)
		}
		expect(c, subscribe(c, c.Dial(c.Members[2]), chaoskit.StreamQuorum, client.Earliest()), 0, 20)
	})
}

// terms lists each group's leader and term.
func terms(s *admin.ClusterStatus) string {
	var b strings.Builder
	for _, g := range s.Groups {
		fmt.Fprintf(&b, "%d:%s@%d ", g.Group, g.Leader, g.Term)
	}
	return b.String()
}

// One broker restarts at new addresses, and then all brokers do so at once.
func TestAddressesChange(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.Create(chaoskit.StreamQuorum, "Quorum")
		w := chaoskit.NewLoad(c)
		stop := w.Publish(chaoskit.Flow{Stream: chaoskit.StreamQuorum, Via: c.Members[0], Client: client.PublisherConfig{Idempotent: true}, Burst: 8}, rng)
		w.AwaitProgress()
		move := func(n *simNode) {
			cfg, nw := &n.Config, c.Sim.Net
			cfg.Listen, cfg.Admin.Listen, cfg.Cluster.Listen = nw.FreeAddr(n.Name), nw.FreeAddr(n.Name), nw.FreeAddr(n.Name)
			cfg.Advertise, cfg.Cluster.Advertise = cfg.Listen, cfg.Cluster.Listen
		}
		one := simulated(c.Members[2])
		one.terminate()
		move(one)
		one.Spawn()
		c.UntilReady(one)
		c.UntilInSync()
		w.AwaitProgress()
		stop()
		var peers []string
		for _, m := range c.Members {
			n := simulated(m)
			n.terminate()
			move(n)
			peers = append(peers, n.Config.Cluster.Listen)
		}
		for _, m := range c.Members { // DNS would supply the new addresses
			simulated(m).Config.Cluster.Join = peers
		}
		c.StartAll()
		c.UntilInSync()
		stop = w.Publish(chaoskit.Flow{Stream: chaoskit.StreamQuorum, Via: c.Members[1], Client: client.PublisherConfig{Idempotent: true}, Burst: 8}, rng)
		w.AwaitProgress()
		stop()
		w.Finish()
	})
}
