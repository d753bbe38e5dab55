package cluster

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

const (
	// crowdSize is enough for two batches before the last one.
	crowdSize = 2*stream.MinRedirectBatch + 1
	// crowdRecords are published at crowdInterval, which lasts through a move.
	crowdRecords  = 12
	crowdInterval = 90 * time.Millisecond
)

// crowd is a set of subscribers of the stream s, each with its own connection. Each must receive crowdRecords records
// once and in order.
type crowd struct {
	t       *testing.T
	readers sync.WaitGroup

	mu    sync.Mutex
	ends  []time.Time   // when each subscriber first lost its subscription
	delay time.Duration // the longest delay of a record that reached a subscriber before it moved
}

func (w *crowd) recordEnd(first *bool) {
	if *first {
		*first = false
		w.mu.Lock()
		defer w.mu.Unlock()
		w.ends = append(w.ends, time.Now())
	}
}

// check verifies the i-th record of a subscriber. Its payload is the number and the time of the publish.
func (w *crowd) check(i int, payload string, unmoved bool) {
	var n int
	var sent int64
	if _, err := fmt.Sscan(payload, &n, &sent); err != nil || n != i {
		w.t.Errorf("record %d is %q", i, payload)
	}
	if unmoved {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.delay = max(w.delay, time.Since(time.Unix(0, sent)))
	}
}

// subscribe adds Go clients that connect to the first of the nodes. They use TCP, whose simulation costs less CPU.
func (w *crowd) subscribe(ctx context.Context, c *simcluster.Cluster, n int, nodes ...*simcluster.Node) {
	for range n {
		unmoved := true
		cl := c.Dial(nodes, func(cfg *client.Config) { cfg.Transport = client.TransportTCP })
		sub, err := cl.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{OnLost: func(error) { w.recordEnd(&unmoved) }})
		testkit.Must(w.t, err)
		w.readers.Go(func() {
			for i := range crowdRecords {
				e, err := sub.Next(ctx)
				if err != nil || e.Gap != 0 {
					w.t.Errorf("record %d: gap %d, %v", i, e.Gap, err)
					return
				}
				w.check(i, string(e.Payload), unmoved)
			}
		})
	}
}

// listen adds SSE subscribers that connect to the URL from, and reconnect to the URL to, as behind a load balancer.
func (w *crowd) listen(ctx context.Context, c *simcluster.Cluster, n int, from, to string) {
	open := func(url, id string) *ssetest.Reader {
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/streams/dev/default/s/events", nil)
		r.Header = http.Header{"Authorization": {"Bearer " + c.Token}, "Last-Event-Id": {id}}
		response, err := c.HTTP().Do(r)
		if err != nil {
			w.t.Error(err)
			return nil
		}
		w.t.Cleanup(func() { response.Body.Close() })
		return ssetest.NewReader(response.Body)
	}
	for range n {
		events, id, unmoved := open(from, ""), "", true
		w.readers.Go(func() {
			for i := 0; i < crowdRecords && events != nil; {
				e, err := events.Next()
				if err == nil {
					id = e.ID
				}
				switch {
				case err != nil || e.Type == "end":
					w.recordEnd(&unmoved)
					events = open(to, id)
				case e.Type != "start":
					w.check(i, e.Data, unmoved)
					i++
				}
			}
		})
	}
}

// during publishes through cl, runs the change meanwhile, and verifies that the subscribers moved in batches and
// received records while they waited.
func (w *crowd) during(ctx context.Context, cl *client.Client, change func()) {
	t := w.t
	t.Helper()
	p, err := cl.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true})
	testkit.Must(t, err)
	var changing sync.WaitGroup
	for i := range crowdRecords {
		if i == 1 {
			changing.Go(change)
		}
		_, err := p.Publish(ctx, client.Message{Payload: fmt.Append(nil, i, time.Now().UnixNano())})
		testkit.Must(t, err)
		time.Sleep(crowdInterval)
	}
	testkit.Must(t, p.Close(ctx))
	changing.Wait()
	w.readers.Wait()
	if len(w.ends) != crowdSize {
		t.Fatalf("%d of %d subscribers moved", len(w.ends), crowdSize)
	}
	slices.SortFunc(w.ends, time.Time.Compare)
	for i, end := range w.ends[stream.MinRedirectBatch+1:] { // the last subscriber may move with the batch before it
		if took := end.Sub(w.ends[i]); took < stream.RedirectInterval/2 {
			t.Fatalf("more than one batch moved within %v", took)
		}
	}
	testkit.TimeLimit(t, "delivery to a subscriber that waits for its turn", w.delay, stream.RedirectInterval)
}

func TestRelayMovesSubscribersGradually(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, pooled := range []bool{true, false} {
		t.Run(fmt.Sprint("pooled=", pooled), func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				ctx, c, core := brokertest.StartCore(t)
				r1, r2 := c.AddRelay("r1", []*simcluster.Node{core}, brokertest.WithHTTP), c.AddRelay("r2", []*simcluster.Node{core}, brokertest.WithHTTP)
				if pooled {
					r1.Config.Relay.Pool = []string{r2.Config.Listen}
				}
				leaving := r1.Start().Broker()
				r2.Start()
				w := &crowd{t: t}
				w.subscribe(ctx, c, 30, r1, r2)
				w.listen(ctx, c, crowdSize-30, leaving.HTTPURL(), r2.Broker().HTTPURL())
				w.during(ctx, c.Dial([]*simcluster.Node{r1, r2}), func() {
					time.AfterFunc(stream.RedirectInterval/2, func() {
						if parts.Of(leaving).Readiness(ctx)[0].Ready {
							t.Error("the relay is ready while it moves its subscribers")
						}
					})
					r1.Stop()
				})
			})
		})
	}
}

// A leader gives up its leadership at once, and feeds its subscribers as a follower until it has redirected them.
func TestFormerLeaderMovesSubscribersGradually(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, change := range []string{"stop", "drain"} {
		t.Run(change, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c, ctx := brokertest.NewCluster(t), brokertest.Bounded(t)
				for _, name := range []string{"a", "b", "z"} {
					n := brokertest.AddMember(c, name)
					n.Config.Tuning.SpreadThreshold = crowdSize // the leader serves all subscribers
					n.Start()
				}
				c.AwaitInSync()
				all := c.Members()
				brokertest.CreateStream(t, all[0], admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"})
				var shard *backend.Shard
				var i int
				testkit.Eventually(t, "the shard has a leader", func() bool {
					i = slices.IndexFunc(all, func(n *simcluster.Node) bool {
						shard = parts.Of(n.Broker()).Streams.List()[0].Status(0).Shard
						return shard != nil && shard.Leads()
					})
					return i >= 0
				})
				leader, other := all[i], all[(i+1)%len(all)]
				w := &crowd{t: t}
				w.subscribe(ctx, c, crowdSize, leader)
				parts.Of(leader.Broker()).Cluster.ReportNow()
				w.during(ctx, other.Client(), func() {
					if change == "drain" {
						testkit.Must(t, parts.Of(other.Broker()).Cluster.SetDraining(ctx, leader.Name, true))
						return
					}
					time.AfterFunc(stream.RedirectInterval/2, func() {
						if shard.Leads() {
							t.Error("moving the subscribers delays the leadership transfer")
						}
					})
					leader.Stop()
				})
				if change == "drain" {
					testkit.Eventually(t, "the drained broker has no replica of the shard", func() bool {
						return parts.Of(leader.Broker()).Streams.List()[0].Status(0).Shard == nil
					})
				}
			})
		})
	}
}

// Leadership that returned to a broker with closed listeners would strand the subscribers that had already moved.
func TestLeadershipDoesNotReturnAfterResigning(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		time.Sleep(30 * time.Second) // the groups move to their preferred leaders
		node, _, _ := parts.Of(c.Node("a").Broker()).Cluster.Leader(1)
		resigned := parts.Of(c.Node(node).Broker()).Cluster
		resigned.Resign(brokertest.Bounded(t))
		time.Sleep(30 * time.Second)
		if leader, _, ok := resigned.Leader(1); !ok || leader == node {
			t.Errorf("group 1 has the leader %q after %s resigned", leader, node)
		}
	})
}

func TestResignedBrokerGivesUpALeadershipThatReturns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		time.Sleep(30 * time.Second) // the groups move to their preferred leaders
		node, _, _ := parts.Of(c.Node("a").Broker()).Cluster.Leader(1)
		leading := parts.Of(c.Node(node).Broker()).Cluster // as if the group had returned to it
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		leading.StayResigned(ctx)
		if leader, _, ok := leading.Leader(1); !ok || leader == node {
			t.Errorf("group 1 has the leader %q, want a broker other than %s", leader, node)
		}
	})
}

// A shutdown does not wait if its subscribers are few, or if no other broker can serve them.
func TestShutdownMovesNoSubscribersInVain(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := brokertest.NewCluster(t), brokertest.Bounded(t)
		core := c.AddStandalone("core", brokertest.WithHTTP).Start()
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s")})
		few := c.AddRelay("few", []*simcluster.Node{core}, brokertest.WithHTTP).Start()
		last := c.AddRelay("last", []*simcluster.Node{core}, brokertest.WithHTTP, func(cfg *broker.Config) { cfg.Relay.Pool = []string{cfg.Listen} }).Start()
		for _, n := range []*simcluster.Node{few, last, core} {
			subscribers := crowdSize
			if n == few {
				subscribers = stream.MinRedirectBatch
			}
			for range subscribers {
				brokertest.HTTPRequest(t, c, n, "GET", "events", "", "")
			}
			began := time.Now()
			testkit.Must(t, n.Broker().Shutdown(ctx))
			testkit.TimeLimit(t, "shutdown of "+n.Name, time.Since(began), stream.RedirectInterval-time.Millisecond)
		}
	})
}
