package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// withdrawalDelay is the latency from n1 and n3 to n2. It makes actions slow enough to be interrupted.
const withdrawalDelay = 50 * time.Millisecond

// withdrawalCluster has three brokers. Each owns a Memory and a Durable stream with one record.
type withdrawalCluster struct {
	*simcluster.Cluster

	t       *testing.T
	admin   *admin.Client
	streams []string
}

// footprint is the state that a withdrawn action must not change.
type footprint struct {
	NewShards map[string]int    // shards of a new stream, by owner
	Records   map[string]string // first record, by stream
	CanStop   map[string]bool   // whether every Raft group tolerates its failure, by broker
}

func TestWithdrawnActionLeavesNoTrace(t *testing.T) {
	t.Parallel()
	testkit.SlowWhenRaced(t)
	var want footprint
	testkit.Simulate(t, func(t *testing.T) { want = startWithdrawalCluster(t).footprint() })
	random := testkit.Rand(t)
	for _, action := range []struct {
		name   string
		within time.Duration
		run    func(w *withdrawalCluster, withdrawAfter time.Duration)
	}{
		{"cordon", 20 * time.Second, (*withdrawalCluster).cordon},
		{"drain", 8 * withdrawalDelay, (*withdrawalCluster).drain}, // a drain that finishes discards Memory records
		{"scale-up", 10 * time.Second, (*withdrawalCluster).scaleUp},
		{"request", withdrawalDelay, (*withdrawalCluster).requestStatus},
	} {
		for range testkit.Cases(1, 20) {
			after := time.Duration(random.Int64N(int64(action.within)))
			t.Run(action.name, func(t *testing.T) {
				if action.name != "cordon" {
					testkit.Long(t)
				}
				testkit.Simulate(t, func(t *testing.T) {
					w := startWithdrawalCluster(t)
					action.run(w, after)
					if diff := cmp.Diff(want, w.footprint()); diff != "" {
						t.Errorf("%s withdrawn after %v (-untouched +got):\n%s", action.name, after, diff)
					}
				})
			})
		}
	}
}

// The steps are those of the operator when a node is drained and deleted.
func TestCordonedBrokerCanLoseItsVolume(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := startWithdrawalCluster(t)
		w.streams = w.streams[3:] // Memory records survive no restart
		want := w.records()
		for _, n := range w.Members() {
			w.admin = w.Node(map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[n.Name]).Admin()
			testkit.Must(t, w.admin.CordonBroker(t.Context(), n.Name, ""))
			w.await(n.Name, "has no sole copy", func(b *admin.ClusterBroker) bool {
				return b.Shards == b.MemoryShards && b.Facts.UnconfirmedCopies == 0 && b.CanStop
			})
			n.Stop()
			w.await(n.Name, "has no Memory shard", func(b *admin.ClusterBroker) bool { return b.Shards == 0 })
			n.ReplaceVolume()
			n.Start()
			w.await(n.Name, "is in sync and still cordoned", func(b *admin.ClusterBroker) bool { return b.InSync && b.Cordoned })
			w.undrain(n.Name)
		}
		if diff := cmp.Diff(want, w.records()); diff != "" {
			t.Errorf("records after replacing every volume (-want +got):\n%s", diff)
		}
	})
}

func TestEvictedBrokerIsReplacedAtOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, node := range []string{"n1", "n2"} { // the metadata leader and a follower
		testkit.Simulate(t, func(t *testing.T) {
			c := simcluster.Start(t, 4)
			w := &withdrawalCluster{Cluster: c, t: t, admin: c.Node("n3").Admin()}
			w.create("memory", "Memory", 4)
			testkit.Must(t, w.admin.CordonBroker(t.Context(), node, ""))
			time.Sleep(time.Second)
			if b := w.brokers()[node]; b.Shards != 1 || b.Replicas == 0 {
				t.Fatalf("cordoned %s: got %d shards and %d replicas, want its Memory shard and replicas", node, b.Shards, b.Replicas)
			}
			if got := (&zoned{run: &run{t: t, c: c}}).metric(c.Node("n3"), `felix_cluster_brokers{state="draining"}`); got != "1" {
				t.Errorf("metric of draining brokers: got %q, want 1", got)
			}
			c.Node(node).Stop()
			time.Sleep(time.Second) // too short for missing reports to mark the broker as down
			if got := w.brokers()[node].Shards; got != 0 {
				t.Errorf("Memory shards of %s after its shutdown: got %d, want 0", node, got)
			}
			w.await(node, "has no replica", func(b *admin.ClusterBroker) bool { return !b.Holds() })
			w.await("n3", "may fail too", func(b *admin.ClusterBroker) bool { return b.InSync && b.CanStop })
		})
	}
}

func startWithdrawalCluster(t *testing.T) *withdrawalCluster {
	c := simcluster.Start(t, 3)
	w := &withdrawalCluster{Cluster: c, t: t, admin: c.Node("n1").Admin()}
	cl := w.dial()
	for i := range 7 {
		name := fmt.Sprint("s", i)
		w.create(name, []string{"Memory", "Durable", "Quorum"}[i/3], 1)
		w.streams = append(w.streams, name)
		p, err := cl.NewPublisher(clientName(name), client.PublisherConfig{Idempotent: true})
		testkit.Must(t, err)
		pending, err := p.Publish(t.Context(), client.Message{Payload: []byte(name)})
		testkit.Must(t, err)
		_, err = pending.Wait(t.Context())
		testkit.Must(t, err)
	}
	testkit.Must(t, cl.Close())
	c.Net.Delay("n1", "n2", withdrawalDelay, 0)
	c.Net.Delay("n3", "n2", withdrawalDelay, 0)
	return w
}

func (w *withdrawalCluster) dial() *client.Client {
	return w.Dial(w.Members()[:3], func(cfg *client.Config) { cfg.Transport = client.TransportTCP })
}

func (w *withdrawalCluster) create(name, durability string, shards uint32) admin.Stream {
	s, _, err := w.admin.CreateStream(w.t.Context(), admin.StreamSpec{Name: adminName(name), Durability: durability, Shards: shards}, "")
	testkit.Must(w.t, err)
	return s
}

func (w *withdrawalCluster) brokers() map[string]*admin.ClusterBroker {
	s, err := w.admin.ClusterStatus(w.t.Context())
	testkit.Must(w.t, err)
	out := make(map[string]*admin.ClusterBroker)
	for i := range s.Brokers {
		out[s.Brokers[i].Node] = &s.Brokers[i]
	}
	return out
}

func (w *withdrawalCluster) await(node, what string, ok func(*admin.ClusterBroker) bool) {
	eventually(w.t, time.Minute, node+" "+what, func(context.Context) error {
		if b := w.brokers()[node]; !ok(b) {
			return fmt.Errorf("got %+v", b)
		}
		return nil
	})
}

func (w *withdrawalCluster) cordon(withdrawAfter time.Duration) {
	testkit.Must(w.t, w.admin.CordonBroker(w.t.Context(), "n2", ""))
	time.Sleep(withdrawAfter)
	if b := w.brokers()["n2"]; !b.Voter || b.Replicas != 2 {
		w.t.Errorf("cordoned broker: got voter %t and %d replicas, want a voter with 2 replicas", b.Voter, b.Replicas)
	}
	w.undrain("n2")
}

func (w *withdrawalCluster) drain(withdrawAfter time.Duration) {
	testkit.Must(w.t, w.admin.DrainBroker(w.t.Context(), "n2", ""))
	time.Sleep(withdrawAfter)
	w.undrain("n2")
}

func (w *withdrawalCluster) undrain(node string) {
	testkit.Must(w.t, w.admin.UndrainBroker(w.t.Context(), node, ""))
	eventually(w.t, time.Minute, "placement settles", settled(w.Node("n1")))
	w.AwaitInSync()
}

func (w *withdrawalCluster) scaleUp(withdrawAfter time.Duration) {
	added := w.Add("n4").Start()
	time.Sleep(withdrawAfter)
	testkit.Must(w.t, added.Admin().DrainBroker(w.t.Context(), "n4", ""))
	w.await("n4", "is drained", func(b *admin.ClusterBroker) bool { return b.Draining && !b.Holds() })
	added.Stop()
	testkit.Must(w.t, w.admin.RemoveBroker(w.t.Context(), "n4", false, ""))
	w.AwaitInSync()
}

func (w *withdrawalCluster) requestStatus(withdrawAfter time.Duration) {
	ctx, cancel := context.WithTimeout(w.t.Context(), withdrawAfter)
	defer cancel()
	if _, err := w.admin.ClusterStatus(ctx); err == nil {
		w.t.Fatalf("ClusterStatus within %v: got a response, want a timeout", withdrawAfter)
	}
	time.Sleep(time.Millisecond) // the broker notices the closed connection
}

func (w *withdrawalCluster) footprint() footprint {
	f := footprint{NewShards: make(map[string]int), CanStop: make(map[string]bool)}
	shards := w.create("new", "Durable", 6).Shards // first, because a status request refreshes the view of the peers
	for i := range shards {
		f.NewShards[shards[i].Owner]++
	}
	f.Records = w.records()
	// After a routine transfer of leadership, n2 counts as lagging for a round trip.
	eventually(w.t, 5*time.Second, "every broker is in sync", func(context.Context) error {
		for node, b := range w.brokers() {
			if f.CanStop[node] = b.CanStop; !b.InSync {
				return fmt.Errorf("%s: %q", node, b.Because)
			}
		}
		return nil
	})
	return f
}

func (w *withdrawalCluster) records() map[string]string {
	ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
	defer cancel()
	cl, out := w.dial(), make(map[string]string)
	defer cl.Close()
	for _, name := range w.streams {
		sub, err := cl.Subscribe(ctx, clientName(name), client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(w.t, err)
		e, err := sub.Next(ctx)
		if err != nil {
			w.t.Fatalf("read %s: got %v, want its record", name, err)
		}
		out[name] = string(e.Payload)
	}
	return out
}
