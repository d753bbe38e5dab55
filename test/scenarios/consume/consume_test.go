package consume

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestEachWorkerGetsOneSlowJob(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	for _, order := range []string{"jobs first", "workers first"} {
		t.Run(order, func(t *testing.T) {
			withAndWithoutPolicies(t, 8, func(e *env) {
				publish := sync.OnceFunc(func() {
					var all sync.WaitGroup
					for shard := range e.shards {
						all.Go(func() { e.publish(shard, 1) })
					}
					all.Wait()
				})
				if order == "jobs first" {
					publish()
				}
				var started [8]atomic.Int32
				for i := range started {
					e.start(client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
						if started[i].Add(1); d.Attempts != 1 {
							e.Errorf("the first handler call has attempt %d", d.Attempts)
						}
						time.Sleep(3 * time.Second)
						return nil
					})
					time.Sleep(50 * time.Millisecond)
				}
				publish()
				time.Sleep(500 * time.Millisecond)
				for i := range started {
					if n := started[i].Load(); n != 1 {
						e.Errorf("worker %d started %d jobs", i, n)
					}
				}
				e.awaitDrained(3*time.Second, 0)
			})
		})
	}
}

func TestBacklogDoesNotStarveOtherShards(t *testing.T) {
	simulate(t, true, 3, func(e *env) {
		e.publish(0, 100)
		var handled atomic.Bool
		e.start(client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
			handled.CompareAndSwap(false, d.Shard == 2)
			time.Sleep(time.Second)
			return nil
		})
		time.Sleep(2500 * time.Millisecond)
		e.publish(2, 1)
		time.Sleep(4 * time.Second)
		if held := e.total().InFlight; !handled.Load() || held > 2 {
			e.Errorf("shard 2 was served: %v; %d records are claimed", handled.Load(), held)
		}
	})
}

func TestPrefetchedRecordsAreReleasedWhenHandlersSlowDown(t *testing.T) {
	withAndWithoutPolicies(t, 1, func(e *env) {
		e.publish(0, 300)
		e.start(client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
			if d.Offset == 100 {
				time.Sleep(5 * time.Second)
			}
			return nil
		})
		time.Sleep(time.Second)
		prefetched := e.total().InFlight
		time.Sleep(2 * time.Second)
		if held := e.total().InFlight; prefetched < 10 || held != 1 {
			e.Errorf("the worker held %d records and then %d, want many and then 1", prefetched, held)
		}
		e.awaitDrained(5*time.Second, 0)
	})
}

// runUntilCrash runs a worker whose connection closes, without a further request, when it handles offset 100 of shard 0.
// It reports false if that does not happen within a minute.
func (e *env) runUntilCrash(cfg client.ConsumeConfig, handled *sync.Map) bool {
	ctx, cancel := context.WithTimeout(e.Context(), time.Minute)
	defer cancel()
	var crashed atomic.Bool
	c := e.node.Client()
	err := c.Consume(ctx, jobs, "g", cfg, func(_ context.Context, d client.Delivery) error {
		if d.Shard == 0 && d.Offset == 100 {
			crashed.Store(true)
			_ = c.Close() // requests in flight fail, as in a crash
			cancel()
		} else if !crashed.Load() {
			handled.Store([2]uint64{uint64(d.Shard), d.Offset}, true)
		}
		return nil
	})
	if !crashed.Load() {
		testkit.Must(e, err)
	}
	return crashed.Load()
}

func (e *env) checkOnlyTheCrashingRecordDies(cfg client.ConsumeConfig) (crashes int) {
	for shard := range e.shards {
		e.publish(shard, 300)
	}
	var handled sync.Map
	for e.runUntilCrash(cfg, &handled) {
		if crashes++; crashes > 20 {
			e.Fatal("the record did not become a dead letter")
		}
	}
	e.awaitDrained(time.Second, 1)
	if l := e.deadLetters(0); len(l) != 1 || l[0].Offset != 100 || string(l[0].Payload) != "100" {
		e.Errorf("dead letters: %+v", l)
	}
	count := uint32(0)
	for range handled.Range {
		count++
	}
	if count != 300*e.shards-1 {
		e.Errorf("%d records were handled", count)
	}
	return crashes
}

func TestCrashingRecordIsTheOnlyDeadLetter(t *testing.T) {
	testkit.Long(t)
	withAndWithoutPolicies(t, 2, func(e *env) {
		if crashes := e.checkOnlyTheCrashingRecordDies(client.ConsumeConfig{}); crashes < 13 || crashes > 15 {
			e.Errorf("%d crashes, want about the default of 15 attempts", crashes)
		}
	})
}

func TestOutageOnlyDelaysRecords(t *testing.T) {
	testkit.Long(t)
	withAndWithoutPolicies(t, 2, func(e *env) {
		e.publish(0, 1000)
		e.publish(1, 1000)
		const outage = 5 * time.Minute
		end := time.Now().Add(outage)
		var failures atomic.Int64
		e.start(client.ConsumeConfig{}, func(context.Context, client.Delivery) error {
			if time.Now().Before(end) {
				failures.Add(1)
				return errors.New("the database is down")
			}
			return nil
		})
		time.Sleep(outage)
		failed := e.total().InFlight
		if failed > 330 || failures.Load() > 3300 {
			e.Errorf("%d records failed %d times, so the worker did not slow down", failed, failures.Load())
		}
		time.Sleep(3 * time.Second)
		if lag := e.total().Lag; lag > failed+5 {
			e.Errorf("the lag is %d soon after the outage, although only %d records wait for their backoff", lag, failed)
		}
		e.awaitDrained(time.Minute, 0)
	})
}

func TestExplicitOptionsOverrideBackoffAndSlowdown(t *testing.T) {
	testkit.Raced(t)
	withAndWithoutPolicies(t, 1, func(e *env) {
		e.publish(0, 100)
		var calls atomic.Int64
		e.start(client.ConsumeConfig{RetryDelay: 100 * time.Millisecond, MaxAttempts: 3}, func(context.Context, client.Delivery) error {
			calls.Add(1)
			return errors.New("failed")
		})
		e.awaitDrained(2*time.Second, 100)
		if calls.Load() != 300 {
			e.Errorf("%d calls, want 3 for each record", calls.Load())
		}
	})
}

func TestHandlerDecides(t *testing.T) {
	testkit.Raced(t)
	withAndWithoutPolicies(t, 1, func(e *env) {
		e.publish(0, 2)
		var calls [2][]time.Time
		stop := e.start(client.ConsumeConfig{}, func(_ context.Context, d client.Delivery) error {
			calls[d.Offset] = append(calls[d.Offset], time.Now())
			switch {
			case d.Offset == 1:
				return fmt.Errorf("order 1: %w", client.GiveUp(errors.New("unknown product")))
			case d.Attempts == 1:
				return client.RetryAfter(7*time.Second, errors.New("rate limit"))
			}
			return nil
		})
		e.awaitDrained(10*time.Second, 1)
		stop()
		if len(calls[1]) != 1 || len(calls[0]) != 2 || calls[0][1].Sub(calls[0][0]).Round(time.Second) != 7*time.Second {
			e.Errorf("calls: %v", calls)
		}
		if l := e.deadLetters(0); len(l) != 1 || string(l[0].Payload) != "1" {
			e.Errorf("dead letters: %+v", l)
		}
	})
}

func TestHandlersGetAGracePeriod(t *testing.T) {
	withAndWithoutPolicies(t, 1, func(e *env) {
		e.publish(0, 3)
		cfg := client.ConsumeConfig{Concurrency: 2, Visibility: 3 * time.Second}
		stop := e.start(cfg, func(ctx context.Context, d client.Delivery) error {
			select {
			case <-time.After(time.Duration(1+d.Offset) * 15 * time.Second):
				return nil
			case <-ctx.Done():
				if cause := context.Cause(ctx); d.Offset != 1 || !errors.Is(cause, client.ErrGracePeriodEnded) {
					e.Errorf("offset %d was cancelled: %v", d.Offset, cause)
				}
				return ctx.Err()
			}
		})
		time.Sleep(time.Second)
		began := time.Now()
		stop()
		if took := time.Since(began); took.Round(time.Second) != 20*time.Second {
			e.Errorf("stopping took %v", took)
		}
		left, err := e.group.Poll(e.Context(), 0, client.PollOptions{MaxRecords: 3})
		if err != nil || len(left) != 2 || left[0].Offset != 1 || left[0].Attempts != 1 {
			e.Errorf("remaining records: %+v, %v", left, err)
		}
	})
}

func TestLostClaimCancelsItsHandler(t *testing.T) {
	testkit.Raced(t)
	for name, lose := range map[string]func(*env){
		"seek": func(e *env) {
			_, err := e.group.Seek(e.Context(), 0, client.Latest())
			testkit.Must(e, err)
		},
		"unreachable broker": func(e *env) { e.node.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, true, 1, func(e *env) {
				e.publish(0, 1)
				var blocked atomic.Bool
				causes := make(chan error, 1)
				stop := e.start(client.ConsumeConfig{Visibility: 3 * time.Second}, func(ctx context.Context, _ client.Delivery) error {
					if !blocked.Swap(true) {
						<-ctx.Done()
						causes <- context.Cause(ctx)
					}
					return ctx.Err()
				})
				time.Sleep(10 * time.Second)
				if len(causes) > 0 {
					e.Fatal("the claim was not extended")
				}
				lose(e)
				began := time.Now()
				if cause := <-causes; !errors.Is(cause, client.ErrClaimLost) || time.Since(began) > 4*time.Second {
					e.Errorf("cancelled after %v: %v", time.Since(began), cause)
				}
				if !e.node.Running() {
					e.node.Start()
				}
				time.Sleep(15 * time.Second) // lets the clients reconnect
				e.publish(0, 1)
				e.awaitDrained(10*time.Second, 0)
				stop()
			})
		})
	}
}

func TestRedriveAndDiscardAll(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	withAndWithoutPolicies(t, 1, func(e *env) {
		const n = 520 // more than one page
		e.publish(0, n)
		for _, resolve := range []func(context.Context, uint32) (uint64, error){e.group.RedriveAll, e.group.DiscardAll} {
			stop := e.start(client.ConsumeConfig{}, func(context.Context, client.Delivery) error { return client.GiveUp(nil) })
			e.awaitDrained(10*time.Second, n)
			stop()
			if l := e.deadLetters(0); len(l) != n || l[n-1].Offset != n-1 || string(l[n-1].Payload) != fmt.Sprint(n-1) {
				e.Fatalf("%d dead letters were listed", len(l))
			}
			if count, err := resolve(e.Context(), 0); count != n || err != nil {
				e.Fatalf("resolved %d dead letters: %v", count, err)
			}
		}
		e.start(client.ConsumeConfig{}, succeed)
		e.awaitDrained(time.Second, 0)
	})
}
