//go:build chaos

package process

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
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
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		for _, m := range c.members {
			w.follow(streamQuorum, 0, m)
		}
		w.publish(flow{stream: streamQuorum, via: c.members[0], how: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 4}, burst: 32, pause: 5 * time.Millisecond}, rng)
		for range 2 {
			for i := range c.members {
				w.awaitProgress()
				p := simulated(c.members[i])
				p.terminate()
				w.runFor(rng, 0, time.Second)
				p.startMember()
				c.untilReady(p)
				s, err := c.status()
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
				c.until("the next one can stop", func() bool { // as the operator does in a rolling restart
					s, err := c.status()
					next := c.members[(i+1)%len(c.members)].node()
					for _, b := range s.Brokers {
						if b.Node == next {
							return err == nil && b.CanStop
						}
					}
					return false
				})
			}
		}
		c.until("ten thousand are acknowledged", func() bool { return w.rec.AckCount() >= 10_000 || w.ctx.Err() != nil })
		w.finish()
	})
}

// A follower loses its volume, and the leader is killed at once. The empty follower must not vote, so no acknowledged
// record is lost.
func TestVolumeWiped(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		c := startSimulated(t, 3, rng)
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		w.follow(streamQuorum, 0, c.members[0])
		for range 3 {
			c.startAll()
			c.untilInSync()
			stop := w.burst(flow{stream: streamQuorum, via: c.members[0], how: client.PublisherConfig{Idempotent: true}, burst: 16}, rng)
			w.awaitProgress()
			leader := c.leader(streamQuorum, 0)
			wiped := simulated(c.others(leader)[rng.IntN(2)])
			wiped.killMember()
			w.awaitProgress() // acknowledged by the other two brokers
			wiped.ReplaceVolume()
			wiped.startMember()
			leader.killMember()
			w.runFor(rng, time.Second, 3*time.Second)
			leader.startMember()
			w.awaitProgress()
			stop()
		}
		c.startAll()
		c.untilInSync()
		w.finish()
	})
}

// A broker with the data of another cluster is not admitted, and reports why.
func TestForeignDataIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startSimulated(t, 3, testkit.Rand(t))
		c.create(streamQuorum, "Quorum")
		c.publishAll(c.dial(c.members[0]), streamQuorum, 0, 10, 1)
		stranger := simulated(startSimulated(t, 1, testkit.Rand(t)).members[0])
		stranger.terminate()
		// The broker has a certificate of this cluster, and the name of a member.
		away := simulated(c.members[2])
		away.terminate()
		away.RestoreVolume(stranger.Disk().FS)
		mismatch := &logMatcher{text: "cluster id mismatch"}
		away.Config.Log = slog.New(slog.NewMultiHandler(c.sim.Log.Handler(), slog.NewTextHandler(mismatch, nil)))
		away.startMember()
		c.until("the broker is rejected", func() bool { return mismatch.found.Load() || away.Err() != nil })
		s, err := c.status()
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range s.Brokers {
			if b.Node == away.Name && b.Up {
				t.Errorf("it was taken in: %+v", b)
			}
		}
		c.expect(c.subscribe(c.dial(c.members[0]), streamQuorum, client.Earliest()), 0, 10)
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
		c.create(streamQuorum, "Quorum")
		gone := simulated(c.members[3])
		c.publishAll(c.dial(c.members[0]), streamQuorum, 0, 10, 1)
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		if err := c.http(c.members[0]).DrainBroker(ctx, gone.Name, "drain"); err != nil {
			t.Fatal(err)
		}
		c.untilDrained(gone)
		gone.killMember()
		if err := c.http(c.members[0]).RemoveBroker(ctx, gone.Name, false, "remove"); err != nil {
			t.Fatal(err)
		}
		c.members = c.members[:3]
		c.untilInSync()
		c.untilBalanced() // otherwise rebalancing might move a leader during the test
		before, err := c.status()
		if err != nil {
			t.Fatal(err)
		}
		gone.startMember()
		time.Sleep(10 * time.Second)
		c.publishAll(c.dial(c.members[1]), streamQuorum, 10, 20, 1)
		after, err := c.status()
		if err != nil {
			t.Fatal(err)
		}
		if b, a := terms(&before), terms(&after); b != a {
			t.Errorf("terms were %s and are %s", b, a)
		}
		c.expect(c.subscribe(c.dial(c.members[2]), streamQuorum, client.Earliest()), 0, 20)
	})
}

// untilDrained waits until a broker has no leaders, replicas or shards.
func (c *cluster) untilDrained(m member) {
	c.t.Helper()
	var last any
	c.until("broker "+m.node()+" is drained", func() bool {
		s, err := c.status()
		if last = any(s); err != nil {
			last = err
		}
		return err == nil && slices.ContainsFunc(s.Brokers, func(b admin.ClusterBroker) bool { return b.Node == m.node() && !b.Holds() })
	}, &last)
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
		c.create(streamQuorum, "Quorum")
		w := newWorkload(c)
		stop := w.burst(flow{stream: streamQuorum, via: c.members[0], how: client.PublisherConfig{Idempotent: true}, burst: 8}, rng)
		w.awaitProgress()
		move := func(n *simNode) {
			cfg, nw := &n.Config, c.sim.Net
			cfg.Listen, cfg.Admin.Listen, cfg.Cluster.Listen = nw.FreeAddr(n.Name), nw.FreeAddr(n.Name), nw.FreeAddr(n.Name)
			cfg.Advertise, cfg.Cluster.Advertise = cfg.Listen, cfg.Cluster.Listen
		}
		one := simulated(c.members[2])
		one.terminate()
		move(one)
		one.startMember()
		c.untilReady(one)
		c.untilInSync()
		w.awaitProgress()
		stop()
		var peers []string
		for _, m := range c.members {
			n := simulated(m)
			n.terminate()
			move(n)
			peers = append(peers, n.Config.Cluster.Listen)
		}
		for _, m := range c.members { // DNS would supply the new addresses
			simulated(m).Config.Cluster.Join = peers
		}
		c.startAll()
		c.untilInSync()
		stop = w.burst(flow{stream: streamQuorum, via: c.members[1], how: client.PublisherConfig{Idempotent: true}, burst: 8}, rng)
		w.awaitProgress()
		stop()
		w.finish()
	})
}

// A follower is paused while retention on the leader removes records that it lacks. When it later leads, it has every
// retained record.
func TestRetentionAndAPausedFollower(t *testing.T) {
	t.Parallel()
	rng := testkit.Rand(t)
	c := newProcesses(t, 3)
	c.create(streamParts, "Quorum", func(s *admin.StreamSpec) { s.Retention.MaxBytes = 256 << 10 })
	w := newWorkload(c)
	w.trims[streamParts] = true
	leader := c.leader(streamParts, 0)
	slow := c.process(c.index(c.others(leader)[0]))
	stop := w.burst(flow{stream: streamParts, via: leader, how: client.PublisherConfig{Idempotent: true}, burst: 64, size: 4 << 10, pause: time.Millisecond}, rng)
	w.awaitProgress()
	slow.pause(func() {
		begin := w.rec.AckCount()
		c.until("ten segments are acknowledged", func() bool { return w.rec.AckCount() > begin+10*(256<<10)/2048 || w.ctx.Err() != nil })
	})
	stop()
	c.untilInSync()
	for _, m := range c.others(slow) {
		m.killMember()
	}
	c.others(slow)[0].startMember() // a majority that includes the paused broker
	c.untilReady(c.others(slow)[0])
	c.startAll()
	w.finish()
}

// A follower that missed more records than the Raft logs retain catches up in bounded memory, with one snapshot per
// group.
func TestFollowerFarBehind(t *testing.T) {
	t.Parallel()
	rng := testkit.Rand(t)
	c := newProcesses(t, 3, func(cfg *broker.Config) { cfg.Streams.SegmentBytes = 8 << 20 })
	c.create(streamQuorum, "Quorum")
	away := c.process(c.index(c.others(c.leader(streamQuorum, 0))[0]))
	away.kill()
	w := newWorkload(c)
	stop := w.burst(flow{stream: streamQuorum, via: c.others(away)[0], how: client.PublisherConfig{Idempotent: true}, burst: 64, size: 32 << 10, pause: time.Millisecond}, rng)
	const bytes = 160 << 20
	c.until("much is acknowledged", func() bool { return w.rec.AckCount() > bytes/(16<<10) || w.ctx.Err() != nil })
	stop()
	away.startMember()
	c.untilReady(away)
	c.untilInSync()
	if n, again := away.countLogged("snapshot installed"), away.countLogged("snapshot was not installed"); n < 1 || n > 3 || again > 0 {
		t.Errorf("%d snapshots were installed, of at most three groups, and %d were not", n, again)
	}
	if peak := peakMemory(t, away); peak > 400<<20 {
		t.Errorf("it took %d MiB to catch up with %d MiB", peak>>20, bytes>>20)
	} else {
		t.Logf("it took %d MiB to catch up with %d MiB", peak>>20, bytes>>20)
	}
	w.finish()
}
