package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func (e *env) configure(cfg client.GroupConfig) {
	e.Helper()
	_, err := e.group.Configure(e.Context(), cfg)
	testkit.Must(e, err)
}

func (e *env) addShards(total uint32) {
	e.Helper()
	_, err := e.node.Broker().Admin().UpdateStream(e.Context(), jobsName, admin.StreamChange{Shards: &total})
	testkit.Must(e, err)
	e.shards = total
	time.Sleep(2 * time.Second) // lets the clients learn the shard count
}

func TestWorkerFollowsTheGroupsPolicy(t *testing.T) {
	simulate(t, true, 1, func(e *env) {
		e.configure(client.GroupConfig{Policy: client.GroupPolicy{MaxAttempts: 4, Backoff: 5 * time.Second, MaxBackoff: 12 * time.Second}})
		e.publish(0, 1)
		var calls []time.Time
		stop := e.start(client.ConsumeConfig{}, func(context.Context, client.Delivery) error {
			calls = append(calls, time.Now())
			return errors.New("card declined")
		})
		e.awaitDrained(time.Minute, 1)
		stop()
		if len(calls) != 4 {
			e.Fatalf("%d calls, want 4", len(calls))
		}
		for i, want := range []time.Duration{5 * time.Second, 10 * time.Second, 12 * time.Second} {
			if delay := calls[i+1].Sub(calls[i]); delay < want*8/10 || delay > want+time.Second {
				e.Errorf("delay %d is %v, want about %v", i+1, delay, want)
			}
		}
		if l := e.deadLetters(0); len(l) != 1 || l[0].Reason != "card declined" || l[0].Attempts != 4 || !l[0].Stored {
			e.Errorf("dead letters: %+v", l)
		}
	})
}

func TestUnfinalizedBrokerRefusesAnOrderedGroup(t *testing.T) {
	testkit.Raced(t)
	simulate(t, false, 1, func(e *env) {
		_, _, err := e.group.CreateWith(e.Context(), client.GroupConfig{Ordered: true})
		if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != wire.CodeFeatureNotEnabled {
			e.Errorf("CreateWith: %v", err)
		}
		if info, err := e.group.Describe(e.Context(), 0); err != nil || info.Exists {
			e.Errorf("Describe: %+v, %v", info, err)
		}
	})
}

// The second consumer has no options, like `felix sub --group`.
func TestSecondConsumerDoesNotDeadLetterARetriedRecord(t *testing.T) {
	simulate(t, true, 1, func(e *env) {
		e.publish(0, 1)
		var attempts atomic.Uint32
		stop := e.start(client.ConsumeConfig{MaxAttempts: 100, RetryDelay: time.Second}, func(context.Context, client.Delivery) error {
			attempts.Add(1)
			return errors.New("failed")
		})
		time.Sleep(30 * time.Second)
		stop()
		var received atomic.Uint32
		e.start(client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
			received.Store(d.Attempts)
			return nil
		})
		e.awaitDrained(5*time.Second, 0)
		if attempts.Load() < 20 || received.Load() != attempts.Load()+1 {
			e.Errorf("after %d attempts, the second consumer received attempt %d", attempts.Load(), received.Load())
		}
	})
}

func TestLossIsReportedOnce(t *testing.T) {
	simulate(t, true, 1, func(e *env) {
		e.configure(client.GroupConfig{})
		e.publish(0, 140)
		_, err := e.client.Trim(e.Context(), jobs, client.Trim{Before: 137})
		testkit.Must(e, err)
		e.publish(0, 1) // follows the trim's control record, which is not a loss
		var reported, delivered, handled atomic.Uint64
		cfg := client.ConsumeConfig{OnLost: func(_ uint32, records uint64) { reported.Add(records) }}
		e.start(cfg, func(_ context.Context, d client.Delivery) error {
			delivered.Add(d.Lost)
			handled.Add(1)
			return nil
		})
		e.awaitDrained(time.Second, 0)
		if reported.Load() != 137 || delivered.Load() != 137 || e.total().Lost != 137 || handled.Load() != 4 {
			e.Errorf("OnLost: %d, Delivery.Lost: %d, total: %d, handled: %d", reported.Load(), delivered.Load(), e.total().Lost, handled.Load())
		}
	})
}

func TestLagIncludesAddedShards(t *testing.T) {
	simulate(t, true, 1, func(e *env) {
		e.configure(client.GroupConfig{})
		e.publish(0, 9)
		e.addShards(2)
		e.publish(1, 31)
		if lag := e.total().Lag; lag != 40 {
			e.Errorf("the lag is %d, want 40", lag)
		}
	})
}

func TestOrderedGroupKeepsEachKeysOrder(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulate(t, true, 2, func(e *env) {
		const keys, rounds = 20, 10
		e.configure(client.GroupConfig{Ordered: true})
		publish := func(first int) {
			e.publishEach(keys*rounds/2, func(i int) client.Message {
				return client.Message{Key: fmt.Append(nil, i%keys), Payload: []byte{byte(i % keys), byte(first + i/keys)}}
			})
		}
		publish(0)
		e.addShards(4)
		publish(rounds / 2)

		var mu sync.Mutex
		var running [keys]bool
		var finished [keys][]byte
		parallel, mostParallel := 0, 0
		for range 3 {
			e.start(client.ConsumeConfig{Concurrency: 4}, func(_ context.Context, d client.Delivery) error {
				key, round := d.Payload[0], d.Payload[1]
				mu.Lock()
				if running[key] {
					e.Errorf("two records of key %d are in progress", key)
				}
				running[key], parallel, mostParallel = true, parallel+1, max(mostParallel, parallel+1)
				mu.Unlock()
				time.Sleep(100 * time.Millisecond)
				mu.Lock()
				defer mu.Unlock()
				running[key], parallel = false, parallel-1
				if (key+round)%7 == 0 && d.Attempts == 1 {
					return errors.New("failed")
				}
				finished[key] = append(finished[key], round)
				return nil
			})
		}
		e.awaitDrained(time.Minute, 0)
		mu.Lock()
		defer mu.Unlock()
		for key, got := range finished {
			if len(got) != rounds || !slices.IsSorted(got) {
				e.Errorf("key %d: %v", key, got)
			}
		}
		if mostParallel <= 4 {
			e.Errorf("at most %d keys ran at once, which one worker could do", mostParallel)
		}
	})
}

func TestFailingKeyBlocksOnlyItselfUntilItsDeadLetter(t *testing.T) {
	simulate(t, true, 1, func(e *env) {
		e.configure(client.GroupConfig{Ordered: true, Policy: client.GroupPolicy{MaxAttempts: 3}})
		payloads := []string{"a1", "a2", "b1", "b2"}
		e.publishEach(len(payloads), func(i int) client.Message {
			return client.Message{Key: []byte(payloads[i][:1]), Payload: []byte(payloads[i])}
		})
		var calls []string
		stop := e.start(client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
			if calls = append(calls, string(d.Payload)); d.Offset == 0 {
				return errors.New("failed")
			}
			return nil
		})
		e.awaitDrained(10*time.Second, 1)
		stop()
		if want := []string{"a1", "b1", "b2", "a1", "a1", "a2"}; !slices.Equal(calls, want) {
			e.Errorf("calls: %v, want %v", calls, want)
		}
	})
}
