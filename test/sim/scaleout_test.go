package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func eventually(t *testing.T, limit time.Duration, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := testkit.Poll(ctx, 2*time.Second, check); err != nil {
		t.Fatalf("%s: not within %v: %v", what, limit, err)
	}
}

func numbered(n uint64, size int) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, n), size/8)
}

// steadyLoad publishes one numbered record to each stream every second, and requires a subscriber to receive each
// record once and in order.
type steadyLoad struct {
	writers, readers    tasks
	published, received atomic.Int64
}

const steadyRecordBytes = 4 << 10

func startSteadyLoad(t *testing.T, c *client.Client, streams []string) *steadyLoad {
	l := &steadyLoad{}
	l.writers.ctx, l.writers.cancel = context.WithCancel(t.Context())
	l.readers.ctx, l.readers.cancel = context.WithCancel(t.Context())
	t.Cleanup(l.readers.stop)
	t.Cleanup(l.writers.stop)
	for _, stream := range streams {
		p, err := c.NewPublisher(clientName(stream), client.PublisherConfig{Idempotent: true})
		testkit.Must(t, err)
		sub, err := c.Subscribe(l.readers.ctx, clientName(stream), client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(t, err)
		l.writers.Go(func() {
			tick := time.NewTicker(time.Second)
			defer tick.Stop()
			for n := uint64(0); l.writers.ctx.Err() == nil; n++ {
				pending, err := p.Publish(l.readers.ctx, client.Message{Payload: numbered(n, steadyRecordBytes)})
				if err == nil {
					_, err = pending.Wait(l.readers.ctx)
				}
				if err != nil {
					t.Errorf("publish record %d to %s: %v", n, stream, err)
					return
				}
				l.published.Add(1)
				<-tick.C
			}
		})
		l.readers.Go(func() {
			for n := uint64(0); ; n++ {
				e, err := sub.Next(l.readers.ctx)
				if l.readers.ctx.Err() != nil {
					return
				}
				if err != nil || !bytes.Equal(e.Payload, numbered(n, steadyRecordBytes)) {
					t.Errorf("record %d of %s: %.8x, %v", n, stream, e.Payload, err)
					return
				}
				l.received.Add(1)
			}
		})
	}
	return l
}

// clientTraffic returns the bytes that each broker has received from and sent to clients. The counters are independent
// of the measurements that placement uses.
func clientTraffic(t *testing.T, c *simcluster.Cluster) (totals []float64) {
	s, err := c.Members()[0].Admin().ClusterStatus(t.Context())
	testkit.Must(t, err)
	for i := range s.Brokers {
		l := s.Brokers[i].Facts.Load
		totals = append(totals, float64(l.IngressBytes+l.EgressBytes))
	}
	return totals
}

func settled(via *simcluster.Node) func(context.Context) error {
	return func(ctx context.Context) error {
		plan, err := via.Admin().Rebalance(ctx, false)
		if err == nil && !plan.Settled {
			err = fmt.Errorf("%d moves, the first of which are %+v; limits %+v", len(plan.Moves), plan.Moves[:min(len(plan.Moves), 3)], plan.Limits)
		}
		return err
	}
}

func firstShard(t *testing.T, via *simcluster.Node, stream string) admin.Shard {
	s, err := via.Admin().Stream(t.Context(), adminName(stream))
	testkit.Must(t, err)
	return s.Shards[0]
}

// assignments describes where each data group and the given streams are assigned.
func assignments(t *testing.T, via *simcluster.Node, streams ...string) (out []string) {
	s, err := via.Admin().ClusterStatus(t.Context())
	testkit.Must(t, err)
	for _, g := range s.Groups[1:] {
		out = append(out, fmt.Sprint(g.Group, g.Target))
	}
	for _, stream := range streams {
		shard := firstShard(t, via, stream)
		out = append(out, stream+" "+shard.Owner+shard.Moving)
	}
	return out
}

func TestScaleOutSpreadsTraffic(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		defaultGroups := func(cfg *broker.Config) { cfg.Cluster.Groups = 0 }
		c := simcluster.Start(t, 3, defaultGroups)
		first := c.Node("n1")
		var streams []string
		for i := range 14 {
			durability := []string{"Quorum", "Durable"}[i/8]
			streams = append(streams, fmt.Sprint(strings.ToLower(durability), i))
			_, _, err := first.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: adminName(streams[i]), Durability: durability}, "")
			testkit.Must(t, err)
		}
		load := startSteadyLoad(t, c.Dial(c.Members(), func(cfg *client.Config) { cfg.Transport = client.TransportTCP }), streams)
		time.Sleep(20 * time.Second)

		began := time.Now()
		c.Add("n4", defaultGroups).Start()
		c.Add("n5", defaultGroups).Start()
		eventually(t, 2*time.Minute, "the rebalance ends", settled(c.Node("n5")))
		t.Logf("settled after %v", time.Since(began))
		balanced := assignments(t, first, streams[8:]...)
		if !slices.ContainsFunc(streams[8:], func(stream string) bool { return firstShard(t, first, stream).Owner >= "n4" }) {
			t.Errorf("the new brokers have no Durable shard: %v", balanced)
		}
		// Another metadata leader must agree that nothing is left to do.
		testkit.Must(t, first.Admin().PinLeader(t.Context(), 0, "n4", ""))
		time.Sleep(5 * time.Second)
		before := clientTraffic(t, c)
		time.Sleep(30 * time.Second)
		traffic, sum := clientTraffic(t, c), 0.0
		for i := range traffic {
			traffic[i] -= before[i]
			sum += traffic[i]
		}
		ratio := slices.Max(traffic) * 5 / sum
		t.Logf("traffic %v, ratio %.2f", traffic, ratio)
		if !(ratio <= 1.3) {
			t.Errorf("the busiest broker has %.2f times the mean traffic: %v", ratio, balanced)
		}
		if now := assignments(t, first, streams[8:]...); !slices.Equal(now, balanced) {
			t.Errorf("the assignments changed from %v to %v", balanced, now)
		}
		load.writers.stop()
		testkit.Eventually(t, "every record is delivered", func() bool { return load.received.Load() == load.published.Load() })
	})
}

// The full size takes too long for every test run, so only `make sim-large` and the soak use it.
func TestLargeClusterConverges(t *testing.T) {
	testkit.Long(t)
	brokers, groups := 8, 20
	if os.Getenv("SIM_LARGE") != "" {
		brokers, groups = 50, 256
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.New(t, testkit.Seed(t))
		for i := range brokers {
			c.Add(fmt.Sprint("n", i+1), func(cfg *broker.Config) {
				cfg.Cluster.Zone = fmt.Sprint("z", i%5)
				cfg.Tuning.WALFileBytes = 256 << 10
			}).Start()
		}
		first := c.Node("n1")
		testkit.Retry(t, "add groups", time.Second, func(ctx context.Context) error {
			return first.Admin().SetCluster(ctx, admin.ClusterChange{Groups: uint32(groups)}, "")
		})
		began := time.Now()
		eventually(t, 15*time.Minute, "placement converges", settled(first))
		t.Logf("%d brokers and %d groups converged after %v", brokers, groups, time.Since(began))
		converged := assignments(t, first)
		time.Sleep(10 * time.Second)
		s, err := first.Admin().ClusterStatus(t.Context())
		testkit.Must(t, err)
		var replicas, leads []int
		for i := range s.Brokers {
			replicas, leads = append(replicas, s.Brokers[i].Replicas), append(leads, s.Brokers[i].Leads)
		}
		if len(s.Groups) != groups+1 || slices.Max(replicas)-slices.Min(replicas) > 1 || slices.Max(leads)-slices.Min(leads) > 1 {
			t.Errorf("%d groups, replicas %v, leaders %v", len(s.Groups)-1, replicas, leads)
		}
		for _, g := range s.Groups[1:] {
			if !onTarget(g) || g.Leader != g.Target[0] {
				t.Errorf("group %+v", g)
			}
		}
		if !slices.Equal(assignments(t, first), converged) {
			t.Error("the assignments changed after they had converged")
		}
	})
}

func inShard(path string) bool { return strings.Contains(path, "/streams/") }

func TestDrainThatDoesNotFitCopiesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := &scenario{Cluster: simcluster.Start(t, 2, func(cfg *broker.Config) { cfg.Cluster.Groups = 1 }), t: t}
		_, _, err := s.Node("n1").Admin().CreateStream(t.Context(), admin.StreamSpec{Name: adminName("big"), Durability: "Durable"}, "")
		testkit.Must(t, err)
		owner, other := s.Node("n1"), s.Node("n2")
		s.send("big", 8, func(i int) []byte { return numbered(uint64(i), 512<<10) })
		other.Disk().SetFree(3 << 20) // neither change is in a status report yet
		var copies atomic.Int64       // attempts to write a shard's file
		other.Disk().Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: func(name string) bool {
			if inShard(name) {
				copies.Add(1)
			}
			return false
		}})
		s.drain(owner)
		time.Sleep(20 * time.Second)
		plan, err := other.Admin().Rebalance(t.Context(), false)
		testkit.Must(t, err)
		if len(plan.Moves) != 1 || plan.Moves[0].State != "blocked" || plan.Moves[0].Bytes < 4<<20 || !strings.Contains(plan.Moves[0].Problem, "disk space") {
			t.Fatalf("the plan is %+v", plan)
		}
		if copies.Load() > 0 {
			t.Error("the copy has begun")
		}
		other.Disk().Heal()
		testkit.Eventually(t, "the shard moves once it fits", func() bool { return firstShard(t, other, "big").Owner == other.Name })
	})
}

func TestUndrainCancelsTheMoveOfAShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := &scenario{Cluster: simcluster.Start(t, 3, func(cfg *broker.Config) { cfg.Cluster.Groups = 1 }), t: t, streams: []string{"s"}}
		owner := s.Node("n1")
		_, _, err := owner.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: adminName("s"), Durability: "Durable"}, "")
		testkit.Must(t, err)
		s.publish(100)
		for _, n := range s.Members()[1:] { // no copy can be written
			n.Disk().Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: inShard, Times: -1})
		}
		place := func() admin.Shard { return firstShard(t, owner, "s") }
		s.drain(owner)
		testkit.Eventually(t, "the move begins", func() bool { return place().Moving != "" })
		time.Sleep(3 * time.Second) // the metadata leadership leaves the draining broker
		s.administer("undrain", func(ctx context.Context, a *admin.Client) error { return a.UndrainBroker(ctx, owner.Name, "") })
		testkit.Eventually(t, "the move is cancelled", func() bool { return place().Moving == "" })
		if place().Owner != owner.Name {
			t.Errorf("the shard is at %+v", place())
		}
		s.verify()
	})
}
