package client

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

// cluster starts brokers with one identity and one log between them.
func cluster(t *testing.T, hooks ...fakebroker.Hooks) ([]*fakebroker.Broker, *fakebroker.Store) {
	t.Helper()
	identity, err := fakebroker.NewIdentity()
	if err != nil {
		t.Fatal(err)
	}
	store := fakebroker.NewStore()
	brokers := make([]*fakebroker.Broker, len(hooks))
	for i, h := range hooks {
		brokers[i] = startBroker(t, fakebroker.Config{Identity: identity, Store: store, Hooks: h})
	}
	return brokers, store
}

// dialFirst connects to the first broker, however long that takes, and adds the others as if learned from the topology.
func dialFirst(t *testing.T, cfg Config) *Client {
	t.Helper()
	others := cfg.Addrs[1:]
	cfg.Addrs = cfg.Addrs[:1]
	c := dial(t, cfg)
	for _, addr := range others {
		c.pool.Learn(addr)
	}
	return c
}

// refusing fails every publish.
func refusing(code wire.Code) fakebroker.Hooks {
	return fakebroker.Hooks{Publish: func(p *fakebroker.Publish) bool {
		p.Fail(code, code.DefaultRetry(), "not_ready", 0)
		return true
	}}
}

// A partitioned broker rejects publishes, and its publishers fail over. Those that retry see no error, and the others
// see only the first rejection.
func TestPublishersFailOver(t *testing.T) {
	for _, code := range []wire.Code{wire.CodeShardUnavailable, wire.CodeNotLeader, wire.CodeDraining, wire.CodeQuorumTimeout} {
		for name, cfg := range map[string]PublisherConfig{
			"plain": {}, "at least once": {AtLeastOnce: true}, "idempotent": {Idempotent: true},
		} {
			t.Run(fmt.Sprint(code, ", ", name), func(t *testing.T) {
				brokers, store := cluster(t, refusing(code), fakebroker.Hooks{})
				config := configFor(brokers...)
				config.DialTimeout, config.DialStagger = time.Minute, time.Minute // longer than the test
				c := dial(t, config)
				p := newPublisher(t, c, demo, cfg)
				const n = 20
				stored := 0
				for i := range n {
					pending, err := p.Publish(testContext(t), Message{Payload: fmt.Appendf(nil, "r%d", i)})
					if err != nil {
						t.Fatal(err)
					}
					_, err = pending.Wait(testContext(t))
					refused, _ := errors.AsType[*Error](err)
					switch {
					case err == nil:
						stored++
					case i > 0 || cfg.resends():
						t.Errorf("record %d: %v", i, err)
					case refused == nil || refused.Code != code:
						t.Errorf("record %d: got %v, want %v", i, err, code)
					}
				}
				if err := p.Close(testContext(t)); (err != nil) != (stored < n) {
					t.Errorf("close: %v", err)
				}
				if got := store.Records(demoKey); len(got) != stored || cfg.resends() && !cmp.Equal(got, plain(n)) {
					t.Errorf("%d records were acknowledged, stored are %v", stored, got)
				}
			})
		}
	}
}

// A broker with two addresses, as behind a Service, reports draining on one and then stops responding on both. Its
// publishers continue at another connected broker without waiting for the dead address.
func TestPublishersLeaveBrokerOfTwoNames(t *testing.T) {
	for name, cfg := range map[string]PublisherConfig{"at least once": {AtLeastOnce: true}, "idempotent": {Idempotent: true}} {
		t.Run(name, func(t *testing.T) {
			var leaving atomic.Bool
			over := make(chan struct{})
			var other atomic.Pointer[fakebroker.Broker]
			brokers, store := cluster(t, fakebroker.Hooks{
				Publish: func(p *fakebroker.Publish) bool {
					leaving.Store(true)
					p.Fail(wire.CodeDraining, wire.RetryNow, "", 0)
					return true
				},
				Auth: func(*wire.Auth) wire.Message {
					if leaving.Load() {
						<-over
					}
					return nil
				},
				Subscribe: func(*wire.Subscribe) wire.Message {
					return &wire.NotLeader{NodeID: "b1", Addr: other.Load().Addr(), Generation: 1}
				},
			}, fakebroker.Hooks{})
			t.Cleanup(func() { close(over) })
			other.Store(brokers[1])
			config := configFor(brokers...)
			config.Addrs = append([]string{fmt.Sprintf("localhost:%d", brokers[0].Port())}, config.Addrs...)
			config.DialTimeout, config.DialStagger = time.Minute, time.Minute // longer than the test
			c := dial(t, config)
			subscribe(t, c, demo, SubscribeConfig{}) // which leads to the other one
			p := newPublisher(t, c, demo, cfg)
			pending, err := p.Publish(testContext(t), Message{Payload: []byte("r0")})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := pending.Wait(testContext(t)); err != nil {
				t.Fatal(err)
			}
			if err := p.Close(testContext(t)); err != nil {
				t.Error(err)
			}
			if got := store.Records(demoKey); !cmp.Equal(got, plain(1)) {
				t.Errorf("stored are %v", got)
			}
		})
	}
}

// If no other broker is known, the publisher keeps its stream and succeeds once the broker recovers.
func TestPublisherStaysWithItsOnlyBroker(t *testing.T) {
	var refused atomic.Int64
	b := startBroker(t, fakebroker.Config{Hooks: fakebroker.Hooks{Publish: func(p *fakebroker.Publish) bool {
		if refused.Add(1) > 3 {
			return false
		}
		p.Fail(wire.CodeShardUnavailable, wire.RetryNow, "not_ready", 0)
		return true
	}}})
	c := dial(t, configFor(b))
	auths := b.Auths.Load()
	for i := range 5 {
		_, err := c.Publish(testContext(t), demo, Message{Payload: []byte("x")})
		if (err != nil) != (i < 3) {
			t.Errorf("publish %d: %v", i, err)
		}
	}
	if n := b.Auths.Load() - auths; n > 1 {
		t.Errorf("%d streams were used, want 1", n)
	}
}

// The client's broker is killed with publishes in flight. With the default configuration, the client fails over within
// 10 s. A publisher that retries loses nothing, and an idempotent one creates no duplicates.
func TestPublishersSurviveTheirBroker(t *testing.T) {
	for name, cfg := range map[string]PublisherConfig{
		"at least once": {AtLeastOnce: true, MaxBatchRecords: 1}, "idempotent": {Idempotent: true, MaxBatchRecords: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var seen atomic.Int64
			arrived := make(chan struct{})
			brokers, store := cluster(t, fakebroker.Hooks{Publish: func(p *fakebroker.Publish) bool {
				n := seen.Add(1)
				switch {
				case n < 10:
					return false
				case n%2 == 0:
					_, _ = p.Store() // stored, but the acknowledgement is lost
				}
				if n == 20 {
					close(arrived)
				}
				return true
			}}, fakebroker.Hooks{})
			c := dialFirst(t, configFor(brokers...))
			p := newPublisher(t, c, demo, cfg)
			const n = 30
			pendings := publishAll(t, p, 0, n)
			<-arrived
			begin := time.Now()
			brokers[0].Kill()
			for i, pending := range pendings {
				if _, err := pending.Wait(testContext(t)); err != nil {
					t.Errorf("record %d: %v", i, err)
				}
			}
			testkit.TimeLimit(t, "failover", time.Since(begin), 10*time.Second)
			closePublisher(t, p)
			got := store.Records(demoKey)
			if cfg.Idempotent {
				if diff := cmp.Diff(plain(n), got); diff != "" {
					t.Errorf("stored (-want +got):\n%s", diff)
				}
				return
			}
			different := map[string]bool{}
			for _, r := range got {
				different[r] = true
			}
			if len(different) != n {
				t.Errorf("%d different records are stored, want %d", len(different), n)
			}
		})
	}
}

// A subscriber's broker is killed. The subscription reports the loss and resumes at the next record on another broker.
func TestSubscriptionSurvivesItsBroker(t *testing.T) {
	t.Parallel()
	brokers, store := cluster(t, fakebroker.Hooks{}, fakebroker.Hooks{})
	store.Append(demoKey, payloads(3)...)
	c := dialFirst(t, configFor(brokers...))
	lost, resumed := make(chan error, 1), make(chan Resumed, 1)
	sub := subscribe(t, c, demo, SubscribeConfig{
		Start: Earliest(), OnLost: func(err error) { lost <- err }, OnResumed: func(r Resumed) { resumed <- r },
	})
	next(t, sub, 3)
	begin := time.Now()
	brokers[0].Kill()
	store.Append(demoKey, []byte("r3"))
	if diff := cmp.Diff(listed(3, 4), next(t, sub, 1)); diff != "" {
		t.Errorf("after the kill (-want +got):\n%s", diff)
	}
	testkit.TimeLimit(t, "failover", time.Since(begin), 10*time.Second)
	if err := <-lost; err == nil {
		t.Error("lost without a reason")
	}
	if r := <-resumed; r.Position != 3 || r.Broker != brokers[1].Addr() {
		t.Errorf("resumed: got %+v, want position 3 at %s", r, brokers[1].Addr())
	}
}

// A subscription fails over if its broker ends it and does not know the leader.
func TestSubscriptionFailsOver(t *testing.T) {
	unavailable := &wire.ErrorMsg{Message: "no leader", Code: "shard_unavailable", Retry: "retry", Detail: &wire.ErrorDetail{Reason: "not_ready"}}
	var out atomic.Bool
	var reader atomic.Pointer[Subscription]
	brokers, store := cluster(t, fakebroker.Hooks{
		Events: func(s *fakebroker.Sub) bool {
			s.DeliverTo(0, 3)
			out.Store(true)
			awaitReader(&reader, s, 3)
			s.Reset()
			return true
		},
		Subscribe: func(*wire.Subscribe) wire.Message {
			if out.Load() {
				return unavailable
			}
			return nil
		},
	}, fakebroker.Hooks{})
	store.Append(demoKey, payloads(5)...)
	c := dial(t, configFor(brokers...))
	sub := subscribe(t, c, demo, SubscribeConfig{Start: Earliest()})
	reader.Store(sub)
	if diff := cmp.Diff(listed(0, 5), next(t, sub, 5)); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
	if len(brokers[1].Subs()) != 1 {
		t.Error("the other broker does not serve the subscription")
	}
	// New requests use the other broker immediately.
	subscribe(t, c, demo, SubscribeConfig{})
	if len(brokers[1].Subs()) != 2 {
		t.Error("a new subscription has gone to the broker that could not serve")
	}
}

// During an election, brokers report a dead leader or none. Subscribe retries until the election ends.
func TestSubscribeDuringElection(t *testing.T) {
	t.Parallel()
	dead, _ := cluster(t, fakebroker.Hooks{})
	var asked atomic.Int64
	election := fakebroker.Hooks{Subscribe: func(*wire.Subscribe) wire.Message {
		switch n := asked.Add(1); {
		case n <= 2:
			return &wire.NotLeader{NodeID: "dead", Addr: dead[0].Addr(), Generation: 1}
		case n <= 7:
			return &wire.ErrorMsg{Message: "no leader", Code: "shard_unavailable", Retry: "retry"}
		}
		return nil
	}}
	brokers, store := cluster(t, election, election)
	store.Append(demoKey, payloads(2)...)
	silenceBroker(t, dead[0])
	cfg := fast(configFor(brokers...))
	cfg.RequestTimeout = time.Minute // longer than the test
	c := dial(t, cfg)
	sub := subscribe(t, c, demo, SubscribeConfig{Start: Earliest()})
	if diff := cmp.Diff(listed(0, 2), next(t, sub, 2)); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

// A client that is redirected to an unresponsive broker tries another one long before the dial times out.
func TestRedirectToUnresponsiveBroker(t *testing.T) {
	dead, _ := cluster(t, fakebroker.Hooks{})
	var asked atomic.Int64
	stale := fakebroker.Hooks{Subscribe: func(*wire.Subscribe) wire.Message {
		if asked.Add(1) == 1 {
			return &wire.NotLeader{NodeID: "dead", Addr: dead[0].Addr(), Generation: 1}
		}
		return nil
	}}
	brokers, store := cluster(t, stale, stale)
	store.Append(demoKey, payloads(2)...)
	dead[0].Kill()
	cfg := fast(configFor(brokers...))
	cfg.DialTimeout = time.Minute // longer than the test
	sub := subscribe(t, dial(t, cfg), demo, SubscribeConfig{Start: Earliest()})
	if diff := cmp.Diff(listed(0, 2), next(t, sub, 2)); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

// Subscribe returns an error after the request timeout.
func TestSubscribeGivesUp(t *testing.T) {
	t.Parallel()
	none := fakebroker.Hooks{Subscribe: func(*wire.Subscribe) wire.Message {
		return &wire.ErrorMsg{Message: "no leader", Code: "shard_unavailable", Retry: "retry"}
	}}
	brokers, _ := cluster(t, none, none)
	cfg := configFor(brokers...)
	cfg.RequestTimeout = 2 * time.Second
	c := dial(t, cfg)
	_, err := c.Subscribe(testContext(t), demo, SubscribeConfig{})
	if e := as[*Error](t, err); e.Code != wire.CodeShardUnavailable {
		t.Errorf("got %+v, want shard_unavailable", e)
	}
}

func TestPlainPublisherTriesAnotherBrokerBeforeSending(t *testing.T) {
	t.Parallel()
	brokers, store := cluster(t, fakebroker.Hooks{}, fakebroker.Hooks{})
	c := dialFirst(t, configFor(brokers...))
	publish := func(i int) {
		t.Helper()
		if _, err := publishAll(t, newPublisher(t, c, demo, PublisherConfig{}), i, i+1)[0].Wait(testContext(t)); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
	publish(0) // uses the connection's initial stream, so that the next publisher must open one
	brokers[0].Kill()
	publish(1)
	if got := store.Records(demoKey); len(got) != 2 {
		t.Errorf("%d records are stored, want 2", len(got))
	}
}
