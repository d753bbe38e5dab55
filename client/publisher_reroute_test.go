package client

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
)

// sealingBroker has four shards, but reports one until seal is called. It sends no shards_changed.
type sealingBroker struct {
	*fakebroker.Broker
	sealed atomic.Bool
}

// movedKey moves from shard 0 to movedShard.
var movedKey = []byte("cy")

const movedShard = 2

// startSealingBroker passes each publish, with its number from 1, to script. If script returns false, the batch is stored.
func startSealingBroker(t *testing.T, script func(b *sealingBroker, n int, p *fakebroker.Publish) bool) *sealingBroker {
	t.Helper()
	b, n := &sealingBroker{}, 0
	var mu sync.Mutex
	b.Broker = startBroker(t, fakebroker.Config{
		Shards: 4, FeaturesHi: wire.FeatureHiResharding | wire.FeatureHiRecordMetadata | wire.FeatureHiMessageIDs,
		Hooks: fakebroker.Hooks{
			Request: func(m wire.Message) wire.Message {
				if s, ok := m.(*wire.StreamShards); ok && !b.sealed.Load() {
					return &wire.StreamShardsView{Shards: 1, RequestID: s.RequestID}
				}
				return nil
			},
			Publish: func(p *fakebroker.Publish) bool {
				mu.Lock()
				defer mu.Unlock()
				n++
				return script(b, n, p)
			},
		},
	})
	return b
}

func (b *sealingBroker) seal(p *fakebroker.Publish) bool {
	b.sealed.Store(true)
	p.Fail(wire.CodeShardUnavailable, wire.RetryNow, wire.ReasonShardsSealed, 0)
	return true
}

func (b *sealingBroker) want(t *testing.T, shard uint32, want ...string) {
	t.Helper()
	key := demoKey
	key.Shard = shard
	if got := b.Store().Records(key); len(got)+len(want) > 0 && !cmp.Equal(got, want) {
		t.Errorf("shard %d: got %.20q, want %.20q", shard, got, want)
	}
}

// publishAndClose returns the result of each message.
func (b *sealingBroker) publishAndClose(t *testing.T, cfg PublisherConfig, messages ...Message) (errs []error) {
	t.Helper()
	cfg.Linger = time.Minute
	p, ctx := newPublisher(t, dial(t, configFor(b.Broker)), demo, cfg), testContext(t)
	var pendings []*Pending
	for _, m := range messages {
		pending, err := p.Publish(ctx, m)
		if err != nil {
			t.Fatal(err)
		}
		pendings = append(pendings, pending)
	}
	closeErr := p.Close(ctx)
	for _, pending := range pendings {
		_, err := pending.Wait(ctx)
		errs = append(errs, err)
	}
	if (closeErr == nil) != (errors.Join(errs...) == nil) {
		t.Errorf("Close returned %v, but the records returned %v", closeErr, errs)
	}
	if !p.budget.TryAcquire(2 * DefaultMaxInflightBytes) { // only an empty budget grants more than its limit
		t.Error("the budget is still in use after Close")
	}
	return errs
}

func movedMessages(n int) (messages []Message) {
	for i := range n {
		messages = append(messages, Message{Key: movedKey, Payload: fmt.Append(nil, i)})
	}
	return messages
}

func sealFirst(b *sealingBroker, n int, p *fakebroker.Publish) bool { return n == 1 && b.seal(p) }

func TestReroutingSplitsKeylessAndKeyedRecordsDuringClose(t *testing.T) {
	t.Parallel()
	for _, cfg := range []PublisherConfig{{}, {Idempotent: true}, {StopOnError: true}, {AtLeastOnce: true}} {
		b := startSealingBroker(t, sealFirst)
		m := movedMessages(4)
		m[0].Key, m[2].Key = nil, nil
		is(t, errors.Join(b.publishAndClose(t, cfg, m...)...), nil)
		b.want(t, 0, "0", "2")
		b.want(t, movedShard, "1", "3")
	}
}

func TestRetryingPublisherRetriesItsFirstShardLookup(t *testing.T) {
	t.Parallel()
	for _, cfg := range []PublisherConfig{{}, {Idempotent: true}, {AtLeastOnce: true}} {
		var lookups atomic.Int32
		b := startBroker(t, fakebroker.Config{Hooks: fakebroker.Hooks{Request: func(m wire.Message) wire.Message {
			if _, ok := m.(*wire.StreamShards); ok && lookups.Add(1) <= 2 {
				return &wire.ErrorMsg{Message: "starting", Code: "shard_unavailable", Retry: "retry"}
			}
			return nil
		}}})
		_, err := newPublisher(t, dial(t, configFor(b)), demo, cfg).Publish(testContext(t), Message{Key: movedKey})
		if want := cfg.Idempotent || cfg.AtLeastOnce; (err == nil) != want {
			t.Errorf("Publish with %+v: got error %v, want success: %t", cfg, err, want)
		}
	}
}

func TestHeldRecordsAreMergedInPublishOrder(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		held := []*batch{{}, {}, {}}
		var got, want []string
		for range 10 {
			b := held[rng.IntN(len(held))]
			for range 1 << rng.IntN(9) {
				payload := fmt.Sprint(len(want))
				want, b.records = append(want, payload), wire.AppendRecord(b.records, []byte(payload))
				b.addSerial(uint64(len(want)))
				b.count++
			}
		}
		for _, r := range inPublishOrder(held) {
			got = append(got, string(r.payload))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("inPublishOrder with seed %d (-want +got):\n%s", seed, diff)
		}
	}
}

func TestReroutingUsesAKeyThatIsTooLargeToStore(t *testing.T) {
	b := startSealingBroker(t, sealFirst)
	m := Message{Key: movedKey, Payload: make([]byte, wire.MaxRecordsWithMetadata)}
	is(t, b.publishAndClose(t, PublisherConfig{}, m)[0], nil)
	b.want(t, movedShard, string(m.Payload))
}

func TestReroutingResolvesALostAcknowledgementFirst(t *testing.T) {
	t.Parallel()
	b := startSealingBroker(t, func(b *sealingBroker, n int, p *fakebroker.Publish) bool {
		switch n {
		case 1:
			p.Store()
			return true
		case 2:
			b.seal(p)
			p.Send(&wire.ShardsChanged{Shards: 4})
			p.Send(&wire.ErrorMsg{Message: "the transport stream ends"})
			return true
		}
		return !p.Keyed && p.Sequence > 0 && b.seal(p)
	})
	is(t, errors.Join(b.publishAndClose(t, PublisherConfig{Idempotent: true, MaxBatchRecords: 1}, movedMessages(4)...)...), nil)
	b.want(t, 0, "0")
	b.want(t, movedShard, "1", "2", "3")
}

func TestReroutingKeepsOrderWhileABrokerCatchesUp(t *testing.T) {
	t.Parallel()
	for _, cfg := range []PublisherConfig{{}, {Idempotent: true}, {StopOnError: true}, {AtLeastOnce: true}} {
		caughtUp := false
		b := startSealingBroker(t, func(b *sealingBroker, _ int, p *fakebroker.Publish) bool {
			if p.Keyed && !caughtUp {
				caughtUp = true
				p.Fail(wire.CodeShardUnavailable, wire.RetryNow, wire.ReasonShardsMismatch, 0)
				return true
			}
			return !p.Keyed && b.seal(p)
		})
		cfg.MaxBatchRecords = 1
		is(t, errors.Join(b.publishAndClose(t, cfg, movedMessages(3)...)...), nil)
		b.want(t, movedShard, "0", "1", "2")
	}
}

func TestReroutingDoesNotContinueAfterStopOnError(t *testing.T) {
	t.Parallel()
	var first *fakebroker.Publish
	b := startSealingBroker(t, func(b *sealingBroker, n int, p *fakebroker.Publish) bool {
		switch n {
		case 1:
			first = p
		case 2:
			b.seal(p)
			p.Send(&wire.ShardsChanged{Shards: 4})
			first.Fail(wire.CodeInvalidRequest, wire.RetryFatal, "", 0)
		}
		return n <= 2
	})
	is(t, b.publishAndClose(t, PublisherConfig{StopOnError: true, MaxBatchRecords: 1}, movedMessages(2)...)[1], ErrPublisherStopped)
	b.want(t, movedShard)
}

func TestReroutingRemembersAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	b := startSealingBroker(t, func(b *sealingBroker, n int, p *fakebroker.Publish) bool {
		switch n {
		case 1:
			p.CloseConn()
		case 2:
			b.seal(p)
		default:
			p.Fail(wire.CodeForbidden, wire.RetryFatal, "", 0)
		}
		return true
	})
	is(t, b.publishAndClose(t, PublisherConfig{Idempotent: true}, Message{Key: movedKey, ID: "a"})[0], ErrOutcomeUnknown)
}

func TestForwarderReportsASealAfterALostAttempt(t *testing.T) {
	t.Parallel()
	b := startSealingBroker(t, func(b *sealingBroker, n int, p *fakebroker.Publish) bool {
		if n == 1 {
			p.CloseConn()
		}
		return n == 1 || b.seal(p)
	})
	done := make(chan error, 1)
	newForwarder(t, dial(t, configFor(b.Broker))).Send(&Forward{
		Shards: Shards{Count: 1}, Exact: true, Idempotent: true, Records: wire.RecordsOf(nil), Done: func(_ uint64, err error) { done <- err },
	})
	if e := as[*Error](t, <-done); e.Reason != wire.ReasonShardsSealed {
		t.Errorf("Send: got %v, want %s", e, wire.ReasonShardsSealed)
	}
}
