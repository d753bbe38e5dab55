package server

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"felix.dev/felix/broker/internal/protocol/native"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// fakePlace is a shard handle. The zero value has no leader and retains the publishes that it receives.
type fakePlace struct {
	mu         sync.Mutex
	here       []*stream.Shard // the results of successive calls of Here; the last one repeats
	elsewhere  stream.Elsewhere
	generation uint64
	owner      *stream.Owner // answers publishes at once, if set
	err        error         // likewise
	kept       []*stream.Publish
}

// refuse fails all later publishes with err.
func (p *fakePlace) refuse(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
}

func (p *fakePlace) Publish(b *stream.Publish) {
	p.mu.Lock()
	owner, err := p.owner, p.err
	if owner == nil && err == nil {
		p.kept = append(p.kept, b)
	}
	p.mu.Unlock()
	switch {
	case err != nil:
		b.Done(stream.Result{Err: err})
	case owner != nil:
		b.Done(stream.Result{Offset: 7, Owner: owner})
	}
}

func (p *fakePlace) Here() (*stream.Shard, *stream.Elsewhere) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var s *stream.Shard
	if len(p.here) > 0 {
		s = p.here[0]
	}
	if len(p.here) > 1 {
		p.here = p.here[1:]
	}
	if s != nil {
		return s, nil
	}
	e := p.elsewhere
	return nil, &e
}

func (p *fakePlace) Generation() uint64 { return p.generation }

// answer completes the retained publishes.
func (p *fakePlace) answer(r stream.Result) {
	p.mu.Lock()
	kept := p.kept
	p.kept = nil
	p.mu.Unlock()
	for _, b := range kept {
		b.Done(r)
	}
}

// places adds a stream with the given shard handles.
func (h *harness) places(name string, all ...stream.Place) {
	h.t.Helper()
	h.dir.mu.Lock()
	h.dir.streams[streamName(name)] = stream.NewStream(streamName(name), "1", stream.Quorum, wire.RoutingModulo, all)
	h.dir.mu.Unlock()
	h.dir.generation.Add(1)
}

func inCluster(c *Config) { c.Cluster, c.NodeID, c.Advertise = true, "b0", "b0.example:5000" }

// A cluster member advertises the cluster flags.
func TestClusterIsAdvertised(t *testing.T) {
	for _, cluster := range []bool{false, true} {
		k := start(t, func(c *Config) { c.Cluster = cluster }).dial().open()
		flags := allFlags
		k.send(&wire.Auth{TenantID: testTenant, Token: "good", ClientFlags: &flags, ClientFeatures: allFeatures})
		want := &wire.AuthOK{ServerFlags: 7807 | wire.IdempotentFlags | metadataFlags, ServerFeatures: native.Advertised(new(service.Service)).ServerFeatures}
		if cluster {
			want.ServerFlags = 7935 | wire.IdempotentFlags | metadataFlags
		}
		k.want(want)
	}
}

func TestTopologyOfACluster(t *testing.T) {
	h := start(t, inCluster)
	h.dir.brokers = []wire.Broker{{NodeID: "b0", Addr: "b0.example:5000"}, {NodeID: "b1", Addr: "b1.example:5000"}, {NodeID: "b2"}}
	k := h.dial().authed()
	k.send(&wire.Topology{})
	if view, ok := k.message().(*wire.TopologyView); !ok || len(view.Brokers) != 2 ||
		!slices.Contains(view.Brokers, h.dir.brokers[0]) || !slices.Contains(view.Brokers, h.dir.brokers[1]) {
		t.Errorf("got %v, want the two that have an address", view)
	}
	if err := h.server.Drain(t.Context()); err != nil { // a draining broker omits itself
		t.Fatal(err)
	}
	k.send(&wire.Topology{})
	k.want(&wire.TopologyView{Brokers: h.dir.brokers[1:2]})
}

// Whoever comes in by an address that all share is told all brokers, each time in another order: clients that lose their
// broker are spread evenly over the others.
func TestTopologySpreadsClients(t *testing.T) {
	h := start(t, inCluster)
	h.dir.brokers = []wire.Broker{{NodeID: "b0", Addr: "b0.example:5000"}, {NodeID: "b1", Addr: "b1.example:5000"}, {NodeID: "b2", Addr: "b2.example:5000"}}
	const clients = 3000        // ten times 300, for chance to even out
	next := map[[2]string]int{} // by the broker that is lost and the one that is asked then
	k := h.dial().authed()
	for range clients {
		k.send(&wire.Topology{})
		view, ok := k.message().(*wire.TopologyView)
		if !ok || len(view.Brokers) != 3 {
			t.Fatalf("got %v, want three brokers", view)
		}
		for _, lost := range h.dir.brokers {
			left := slices.DeleteFunc(slices.Clone(view.Brokers), func(b wire.Broker) bool { return b == lost })
			next[[2]string{lost.NodeID, left[0].NodeID}]++
		}
	}
	if len(next) != 6 {
		t.Errorf("got %v", next)
	}
	for pair, n := range next {
		if even := clients / 2; n < even*8/10 || n > even*12/10 {
			t.Errorf("without %s, %d of %d clients come to %s, want %d within 20 %%", pair[0], n, clients, pair[1], even)
		}
	}
}

// A broker that does not serve a shard names its leader, if it knows one, in a form that the client understands.
func TestSubscribeIsRedirected(t *testing.T) {
	h := start(t, inCluster)
	known := &fakePlace{elsewhere: stream.Elsewhere{NodeID: "b1", Addr: "b1.example:5000", Generation: 3}}
	moving := &fakePlace{elsewhere: stream.Elsewhere{Reason: stream.ReasonMoving}}
	unknown := &fakePlace{elsewhere: stream.Elsewhere{NodeID: "b1"}} // a name without an address is of no use
	h.places("s", known, moving, unknown)
	c := h.dial()
	subscribe := func(shard uint32, features wire.Features) *control {
		k := c.authedAs("good", allFlags, features)
		k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s", Shard: &shard})
		return k
	}
	subscribe(0, allFeatures).want(&wire.NotLeader{NodeID: "b1", Addr: "b1.example:5000", Generation: 3})
	e := subscribe(0, allFeatures&^wire.FeatureRedirect).wantError(wire.CodeNotLeader)
	if e.Retry != "redirect" {
		t.Errorf("got %+v", e)
	}
	for shard, reason := range map[uint32]string{1: "moving", 2: "not_ready"} {
		k := subscribe(shard, allFeatures)
		want := &wire.ErrorDetail{Reason: reason}
		if e := k.wantError(wire.CodeShardUnavailable); e.Retry != "retry" || !cmp.Equal(want, e.Detail) {
			t.Errorf("shard %d: got %+v", shard, e)
		}
		k.alive()
	}
}

// The shard stops being served between the look at its place and the registration.
func TestSubscribeAtAShardThatHasJustMoved(t *testing.T) {
	h := start(t, func(c *Config) {
		inCluster(c)
		longSubscribeWaits(c)
	})
	shard := shardsOf(h.memory("old", 1, nil))[0]
	if err := shard.Close(t.Context(), stream.EndMoved); err != nil {
		t.Fatal(err)
	}
	h.places("heard", &fakePlace{
		here: []*stream.Shard{shard, nil}, elsewhere: stream.Elsewhere{NodeID: "b1", Addr: "b1.example:5000", Generation: 4},
	})
	h.places("unheard", &fakePlace{here: []*stream.Shard{shard}})
	c := h.dial()
	k := c.authed()
	begin := time.Now()
	k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "heard"})
	k.want(&wire.NotLeader{NodeID: "b1", Addr: "b1.example:5000", Generation: 4})
	k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "unheard"})
	if e := k.wantError(wire.CodeShardUnavailable); e.Detail == nil || e.Detail.Reason != "moving" {
		t.Errorf("got %+v", e)
	}
	testkit.TimeLimit(t, "the redirect and the rejection", time.Since(begin), 5*time.Second)
	if n := h.server.connections()[0].native.Subscriptions(); n != 0 {
		t.Errorf("%d subscriptions are left", n)
	}
}

func TestShardOwners(t *testing.T) {
	h := start(t, inCluster)
	shard := shardsOf(h.memory("m", 1, nil))[0]
	h.places("s",
		&fakePlace{here: []*stream.Shard{shard}, generation: 5},
		&fakePlace{elsewhere: stream.Elsewhere{NodeID: "b1", Addr: "b1.example:5000", Generation: 3}},
		&fakePlace{elsewhere: stream.Elsewhere{Reason: stream.ReasonOwnerUnavailable, Generation: 2}},
	)
	k := h.dial().authed()
	k.send(&wire.ShardOwners{TenantID: testTenant, Namespace: "default", Name: "s", Kind: wire.OwnersOfStream, RequestID: 1})
	k.want(&wire.ShardOwnersView{RequestID: 1, Owners: []wire.ShardOwner{
		{Shard: 0, NodeID: "b0", Addr: "b0.example:5000", Generation: 5},
		{Shard: 1, NodeID: "b1", Addr: "b1.example:5000", Generation: 3},
		{Shard: 2, Unavailable: "owner_unavailable", Generation: 2},
	}})
	k.send(&wire.StreamShards{TenantID: testTenant, Namespace: "default", Stream: "s", RequestID: 2})
	k.want(&wire.StreamShardsView{Shards: 3, RequestID: 2})
}

// An acknowledgement names the broker that wrote the batch, if that was another broker and the client offered the flag.
func TestAckNamesTheOwner(t *testing.T) {
	h := start(t, inCluster)
	h.places("s", &fakePlace{owner: &stream.Owner{NodeID: "b1", Addr: "b1.example:5000", Generation: 3}})
	h.memory("own", 1, nil)
	c := h.dial()
	k := c.authed()
	want := wire.Ack{OK: true, RequestID: 1, HasOffset: true, Offset: 7, HasOwner: true, OwnerNode: "b1", OwnerAddr: "b1.example:5000", Generation: 3}
	k.publish(publish(1, "s", "x"))
	if d := cmp.Diff(want, k.ack()); d != "" {
		t.Errorf("forwarded (-want +got):\n%s", d)
	}
	k.publish(publish(2, "own", "x"))
	if a := k.ack(); !a.OK || a.HasOwner {
		t.Errorf("not forwarded: %+v", a)
	}
	old := c.authedAs("good", allFlags&^wire.FlagAckOwner, allFeatures)
	old.publish(publish(3, "s", "x"))
	if a := old.ack(); !a.OK || a.HasOwner {
		t.Errorf("not offered: %+v", a)
	}
}

// A shard elsewhere that does not answer has its share of the stream that it is
// published on and no more: acks of others keep coming on the same stream, and once its
// share is full it is refused without further waiting.
func TestStalledShardDoesNotFillItsStream(t *testing.T) {
	const unanswered = 64
	h := start(t, func(c *Config) {
		inCluster(c)
		c.MaxUnanswered, c.PublishIngressWait = unanswered, 50*time.Millisecond
	})
	stuck, healthy := &fakePlace{}, &fakePlace{owner: &stream.Owner{NodeID: "b1"}}
	h.places("stuck", stuck)
	h.places("healthy", healthy)
	k := h.dial().authed()
	const sent, shardShare = 3 * unanswered, 4
	for i := range uint64(sent) {
		k.publish(publish(i, "stuck", "x"))
		k.publish(publish(1000+i, "healthy", "x"))
	}
	refused := 0
	for range 2*sent - unanswered/shardShare {
		switch a := k.ack(); {
		case a.RequestID >= 1000 && a.OK:
		case a.RequestID < 1000 && a.Code == wire.CodeOverloaded:
			refused++
		default:
			t.Fatalf("got %+v", a)
		}
	}
	if refused != sent-unanswered/shardShare {
		t.Errorf("%d were refused of %d", refused, sent)
	}
	stuck.answer(stream.Result{Offset: 1})
	for range unanswered / shardShare {
		if a := k.ack(); !a.OK || a.RequestID >= 1000 {
			t.Fatalf("after the release: %+v", a)
		}
	}
}

// What is refused, whether for good or because nobody serves the shard, does not
// fail what comes after it on the same stream.
func TestRefusedPublishLeavesTheNextAlone(t *testing.T) {
	h := start(t, inCluster)
	nowhere := &fakePlace{}
	h.places("nowhere", nowhere)
	h.memory("good", 1, nil)
	k := h.dial().authed()
	k.publish(publish(1, "none", "x"))
	if a := k.ack(); a.OK || a.Code != wire.CodeNotFound {
		t.Fatalf("got %+v", a)
	}
	k.publish(publish(2, "nowhere", "x"))
	testkit.Eventually(t, "it is there", func() bool {
		nowhere.mu.Lock()
		defer nowhere.mu.Unlock()
		return len(nowhere.kept) == 1
	})
	nowhere.answer(stream.Result{Err: &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady, Message: "nobody",
	}})
	if a := k.ack(); a.OK || a.Code != wire.CodeShardUnavailable || a.Reason != "not_ready" || a.Retry != wire.RetryNow {
		t.Fatalf("got %+v", a)
	}
	for _, code := range []wire.Code{wire.CodeQuorumTimeout, wire.CodeLeadershipLost, wire.CodeUnacknowledged} {
		nowhere.refuse(&stream.Error{Code: code, Retry: code.DefaultRetry(), Message: "lost"})
		k.publish(publish(4, "nowhere", "x"))
		if a := k.ack(); a.OK || a.Code != code || a.Retry != wire.RetryOutcomeUnknown {
			t.Fatalf("got %+v", a)
		}
		testkit.Eventually(t, "it is counted", func() bool {
			return testutil.ToFloat64(h.server.cfg.Metrics.Publish.Requests.With(metrics.PublishResult(code.String()))) == 1
		})
	}
	k.publish(publish(3, "good", "x"))
	if a := k.ack(); !a.OK || a.RequestID != 3 {
		t.Fatalf("got %+v", a)
	}
}

// Many connections, all stuck at one shard, leave half of the
// process's room to the others.
func TestStalledShardDoesNotFillTheBrokerBudget(t *testing.T) {
	h := start(t, func(c *Config) {
		inCluster(c)
		c.IngressBytes, c.ConnectionIngressBytes, c.ShardIngressBytes = 512<<10, 128<<10, 64<<10
		c.PublishIngressWait = 50 * time.Millisecond
	})
	stuck := &fakePlace{}
	h.places("stuck", stuck)
	h.memory("healthy", 1, nil)
	payload := strings.Repeat("x", 30<<10)
	var refused int
	for range 10 {
		k := h.dial().authed()
		for i := range uint64(4) {
			k.publish(publish(i, "stuck", payload))
		}
		for range 2 { // the third and the fourth, or all
			if a := k.ack(); a.Code != wire.CodeOverloaded {
				t.Fatalf("got %+v", a)
			}
			refused++
		}
	}
	if held := h.server.Stats().IngressBytes; held > 256<<10 {
		t.Errorf("%d bytes are held", held)
	}
	k := h.dial().authed()
	for i := range uint64(20) {
		k.publish(publish(i, "healthy", payload))
		if a := k.ack(); !a.OK {
			t.Fatalf("got %+v", a)
		}
	}
	stuck.answer(stream.Result{})
}
