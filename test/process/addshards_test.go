//go:build chaos

package process

import (
	"context"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/keymodel"
	"felix.dev/felix/internal/testkit/workload"
)

// growingStream is a stream on real processes whose clients are compared with a model that has one shard.
type growingStream struct {
	*chaoskit.Cluster

	model     *keymodel.Model
	keys      []string
	clients   []*client.Client    // by member
	endpoints []keymodel.Endpoint // by member
	tasks     sync.WaitGroup
	rounds    atomic.Int64 // in which every key has gained a record
}

// 1,000 feeds and an ordered group receive each record once and in order. No feed may end, so none reconnects.
func TestFeedsSurviveAddedShardsAndAPause(t *testing.T) {
	t.Parallel()
	c := newProcesses(t, 3, steady, func(cfg *broker.Config) {
		cfg.HTTP = &broker.HTTP{Listen: testkit.FreeAddr(t), Plaintext: true}
		cfg.Streams.QueueEntries = 0 // the default, because the lag limit would end the feeds of a paused broker
	})
	c.Create(chaoskit.StreamQuorum, "Quorum")
	s := newGrowingStream(c)
	ctx, cancel := context.WithCancel(t.Context())
	defer s.tasks.Wait()
	defer cancel()
	s.startSubscribers(ctx, 1000)
	s.awaitFeeds()

	var stop atomic.Bool
	published := make(chan error, 1)
	s.tasks.Go(func() { published <- s.publish(ctx, &stop) })
	awaitRounds := func() {
		want := s.rounds.Load() + 4
		testkit.Eventually(t, "the publishers continue", func() bool { return s.rounds.Load() >= want || len(published) > 0 })
	}
	for i, shards := range []uint32{4, 16} {
		awaitRounds()
		updated := make(chan error, 1)
		processOf(c.Members[2-i]).pause(func() {
			s.tasks.Go(func() {
				_, err := c.Admin(c.Members[0]).UpdateStream(ctx, chaoskit.AdminName(chaoskit.StreamQuorum), admin.StreamChange{Shards: &shards})
				updated <- err
			})
			time.Sleep(700 * time.Millisecond)
		})
		testkit.Must(t, <-updated)
	}
	awaitRounds()
	stop.Store(true)
	testkit.Must(t, <-published)
	s.awaitFeeds()
	t.Log(s.model)
}

func newGrowingStream(c *chaoskit.Cluster) *growingStream {
	s := &growingStream{Cluster: c}
	for i := range 101 { // a prime, so that each key has feeds of every protocol and broker
		s.keys = append(s.keys, fmt.Sprint("user/", i))
	}
	s.model = keymodel.New(c.T, s.keys)
	for i, m := range c.Members {
		s.clients = append(s.clients, c.Dial(m))
		s.endpoints = append(s.endpoints, keymodel.Endpoint{
			Addr: processOf(c.Members[i]).config().HTTP.Listen, Tenant: chaoskit.Tenant, Token: c.Token, Stream: workload.Stream(chaoskit.StreamQuorum), Dial: new(net.Dialer).DialContext,
		})
	}
	return s
}

// startSubscribers starts an ordered group, and feeds on every broker. One feed of each protocol and broker has no filter.
func (s *growingStream) startSubscribers(ctx context.Context, feeds int) {
	const group = "ordered"
	stream := workload.Stream(chaoskit.StreamQuorum)
	_, _, err := s.clients[0].Group(stream, group).CreateWith(ctx, client.GroupConfig{Ordered: true})
	testkit.Must(s.T, err)
	workers := s.model.NewFeed("the ordered group", keymodel.Selection{})
	workers.Pace = time.Millisecond
	for _, c := range s.clients[:2] {
		s.tasks.Go(func() { workers.Consume(ctx, c, stream, group, false) })
	}
	for i := range feeds {
		var selection keymodel.Selection
		if i >= 9 {
			selection.Keys = []string{s.keys[i%len(s.keys)]}
		}
		at, protocol := i%3, []string{"SubscribeAll", "SSE", "WebSocket"}[i/3%3]
		f, endpoint := s.model.NewFeed(protocol+" at "+s.Members[at].NodeID(), selection), s.endpoints[at]
		endpoint.WebSocket = protocol == "WebSocket"
		s.tasks.Go(func() {
			var err error
			if protocol == "SubscribeAll" {
				err = f.Subscribe(ctx, s.clients[at], stream, math.MaxInt)
			} else {
				err = f.Follow(ctx, endpoint, math.MaxInt)
			}
			if ctx.Err() == nil {
				s.T.Errorf("%s ended: %v", f, err)
			}
		})
		if i%100 == 0 { // stay below the brokers' limits on handshakes
			s.awaitFeeds()
		}
	}
}

// publish gives every key a record in each round, through the Go client. A few keys then gain another over HTTP.
func (s *growingStream) publish(ctx context.Context, stop *atomic.Bool) error {
	p, err := s.clients[0].NewPublisher(workload.Stream(chaoskit.StreamQuorum), client.PublisherConfig{Idempotent: true})
	if err != nil {
		return err
	}
	for round := 0; !stop.Load(); round = int(s.rounds.Add(1)) {
		for _, key := range s.keys {
			if _, err := p.Publish(ctx, s.model.Append(key).Message()); err != nil {
				return err
			}
			time.Sleep(time.Millisecond)
		}
		if err := p.Flush(ctx); err != nil {
			return err
		}
		for _, endpoint := range s.endpoints {
			record := s.model.Append(s.keys[round%len(s.keys)])
			limited, cancel := context.WithTimeout(ctx, chaoskit.WaitTimeout)
			err := testkit.Poll(limited, 100*time.Millisecond, func(ctx context.Context) error {
				_, err := endpoint.Publish(ctx, record, 0)
				return err
			})
			if cancel(); err != nil {
				return err
			}
		}
	}
	return p.Close(ctx)
}

func (s *growingStream) awaitFeeds() {
	testkit.Retry(s.T, "every feed receives its records", 20*time.Millisecond, func(context.Context) error {
		if s.T.Failed() {
			s.T.FailNow()
		}
		return s.model.CaughtUp()
	})
}
