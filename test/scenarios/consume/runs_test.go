package consume

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// withHotKey runs a test against an ordered group with n records of one key.
func withHotKey(t *testing.T, n int, test func(*env)) {
	simulate(t, true, 1, func(e *env) {
		e.configure(client.GroupConfig{Ordered: true})
		e.publish(0, n)
		test(e)
	})
}

// inOrder wraps a handler. It expects one call at a time, each for the first offset that has not succeeded.
func (e *env) inOrder(next *atomic.Uint64, handle handler) handler {
	var running atomic.Int32
	return func(ctx context.Context, d client.Delivery) error {
		defer running.Add(-1)
		if n := running.Add(1); n != 1 || d.Offset != next.Load() {
			e.Errorf("offset %d started as handler %d of its key, want offset %d alone", d.Offset, n, next.Load())
		}
		err := handle(ctx, d)
		if err == nil {
			next.Store(d.Offset + 1)
		}
		return err
	}
}

func TestHotKeyIsAcknowledgedInBatchesUnlessPrefetchIsOff(t *testing.T) {
	t.Parallel()
	for name, prefetch := range map[string]int{"default": 0, "off": -1} {
		t.Run(name, func(t *testing.T) {
			const records = 150
			withHotKey(t, records, func(e *env) {
				lags := map[uint64]bool{}
				stop := e.start(client.ConsumeConfig{Concurrency: 8, MaxPrefetch: prefetch}, e.inOrder(new(atomic.Uint64),
					func(ctx context.Context, _ client.Delivery) error {
						info, err := e.group.Describe(ctx, 0)
						lags[info.Lag] = true
						return err
					}))
				e.awaitDrained(5*time.Second, 0)
				if stop(); prefetch == 0 && len(lags) > records/3 || prefetch < 0 && len(lags) != records {
					e.Errorf("%d records were acknowledged in %d steps", records, len(lags))
				}
			})
		})
	}
}

func TestFailureInARunCostsNoOtherRecordAnAttempt(t *testing.T) {
	withHotKey(t, 300, func(e *env) {
		handle := e.inOrder(new(atomic.Uint64), func(_ context.Context, d client.Delivery) error {
			switch fails := d.Offset%37 == 20; {
			case fails && d.Attempts == 1:
				return errors.New("failed")
			case d.Attempts > 2 || !fails && d.Attempts != 1:
				e.Errorf("offset %d has attempt %d", d.Offset, d.Attempts)
			}
			return nil
		})
		for range 2 {
			e.start(client.ConsumeConfig{Concurrency: 4, MaxAttempts: 2}, handle)
		}
		e.awaitDrained(15*time.Second, 0)
	})
}

func TestRunSurvivesStoppingWorkersAndABrokerRestart(t *testing.T) {
	testkit.Raced(t)
	withHotKey(t, 300, func(e *env) {
		paused, resume := make(chan struct{}), make(chan struct{})
		handle := e.inOrder(new(atomic.Uint64), func(_ context.Context, d client.Delivery) error {
			if d.Attempts != 1 {
				e.Errorf("offset %d has attempt %d, want 1", d.Offset, d.Attempts)
			}
			if d.Offset == 100 || d.Offset == 200 {
				paused <- struct{}{}
				<-resume
			}
			return nil
		})
		stop := e.start(client.ConsumeConfig{Concurrency: 2}, handle)
		<-paused
		time.AfterFunc(100*time.Millisecond, func() { resume <- struct{}{} })
		stop()
		e.start(client.ConsumeConfig{Concurrency: 2}, handle)
		<-paused
		e.node.Kill()
		close(resume)
		e.node.Start()
		time.Sleep(15 * time.Second) // lets the clients reconnect
		e.awaitDrained(10*time.Second, 0)
	})
}

func TestRunContinuesThroughARelayAfterALeaderChange(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		api := c.Members()[0].Admin()
		_, _, err := api.CreateStream(t.Context(), admin.StreamSpec{Name: jobsName, Durability: "Quorum"}, "")
		testkit.Must(t, err)
		e := &env{T: t, cluster: c, node: c.AddRelay("relay", c.Members()).Start(), shards: 1}
		e.client = e.node.Client()
		e.group = e.client.Group(jobs, "g")
		time.Sleep(time.Second) // lets every broker learn of the stream
		e.publish(0, 150)
		e.configure(client.GroupConfig{Ordered: true})
		groups, err := api.ConsumerGroups(t.Context(), admin.ConsumerGroupQuery{})
		testkit.Must(t, err)
		var next atomic.Uint64
		paused, resume := make(chan struct{}), make(chan struct{})
		e.start(client.ConsumeConfig{Concurrency: 4}, e.inOrder(&next, func(_ context.Context, d client.Delivery) error {
			if d.Attempts != 1 {
				t.Errorf("offset %d has attempt %d, want 1", d.Offset, d.Attempts)
			} else if d.Offset == 100 {
				close(paused)
				<-resume
			}
			return nil
		}))
		<-paused
		c.Node(groups.Groups[0].Shards[0].Broker).Kill()
		close(resume)
		if time.Sleep(time.Millisecond); next.Load() <= 101 {
			t.Errorf("the worker stopped at offset %d without a leader, want it to continue its run", next.Load())
		}
		e.awaitDrained(20*time.Second, 0)
	})
}

func TestCrashInARunMakesOnlyItsRecordADeadLetter(t *testing.T) {
	testkit.Long(t)
	simulate(t, true, 1, func(e *env) {
		e.configure(client.GroupConfig{Ordered: true, Policy: client.GroupPolicy{MaxAttempts: 3}})
		if crashes := e.checkOnlyTheCrashingRecordDies(client.ConsumeConfig{Concurrency: 4}); crashes > 4 {
			e.Errorf("%d crashes, want at most one for the run and one for each of 3 attempts", crashes)
		}
	})
}

func TestSlowRecordInARunDelaysNoAcknowledgementOrOtherKey(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	withHotKey(t, 300, func(e *env) {
		hot := e.inOrder(new(atomic.Uint64), func(ctx context.Context, d client.Delivery) error {
			if d.Offset == 100 {
				time.Sleep(10 * time.Second)
			}
			return ctx.Err()
		})
		e.start(client.ConsumeConfig{Concurrency: 2, Visibility: time.Second}, func(ctx context.Context, d client.Delivery) error {
			if d.Offset >= 300 {
				return nil
			}
			return hot(ctx, d)
		})
		time.Sleep(200 * time.Millisecond)
		e.publishEach(50, func(int) client.Message { return client.Message{Key: []byte("other")} })
		time.Sleep(200 * time.Millisecond)
		if lag := e.total().Lag; lag != 200 {
			e.Errorf("the lag during the slow record is %d, want 200", lag)
		}
		e.awaitDrained(11*time.Second, 0)
	})
}

func TestSeekStopsARunBeforeReplayingItsKey(t *testing.T) {
	testkit.Raced(t)
	withHotKey(t, 200, func(e *env) {
		var next atomic.Uint64
		var calls atomic.Int32
		e.start(client.ConsumeConfig{Concurrency: 4}, e.inOrder(&next, func(ctx context.Context, _ client.Delivery) error {
			switch calls.Add(1) {
			case 100:
				if _, err := e.group.Seek(e.Context(), 0, client.Earliest()); err != nil {
					e.Errorf("seek: %v", err)
				}
			case 101:
				<-ctx.Done()
				time.Sleep(500 * time.Millisecond)
				next.Store(0)
			}
			return context.Cause(ctx)
		}))
		if e.awaitDrained(time.Second, 0); calls.Load() != 301 {
			e.Errorf("%d handler calls, want 101 before the replay and 200 in it", calls.Load())
		}
	})
}

func TestIsolationOfLongSuspectsEndsAndIsReported(t *testing.T) {
	testkit.Raced(t)
	simulate(t, true, 1, func(e *env) {
		const long = 3
		e.configure(client.GroupConfig{Policy: client.GroupPolicy{Visibility: 3 * time.Second}})
		e.publish(0, long)
		for range 2 {
			_, err := e.group.Poll(e.Context(), 0, client.PollOptions{MaxRecords: long})
			testkit.Must(e, err)
			time.Sleep(4 * time.Second)
		}
		var started atomic.Int32
		e.start(client.ConsumeConfig{Concurrency: 8}, func(ctx context.Context, d client.Delivery) error {
			if started.Add(1); d.Offset < long {
				time.Sleep(30 * time.Second)
			}
			return ctx.Err()
		})
		e.publish(0, 100)
		time.Sleep(4 * time.Second)
		if n := started.Load(); n != 1 {
			e.Errorf("%d handlers started during the isolation, want 1", n)
		}
		time.Sleep(14 * time.Second)
		if info, err := e.group.Describe(e.Context(), 0); err != nil || info.Lag != long || info.Suspects != long {
			e.Errorf("describe: got %+v, %v; want only %d suspects", info, err, long)
		}
		listed := 0
		for r, err := range e.group.ReadRetries(e.Context(), 0) {
			if testkit.Must(e, err); r.Suspect && r.Claimed {
				listed++
			}
		}
		if listed != long {
			e.Errorf("retries: got %d running suspects, want %d", listed, long)
		}
		e.awaitDrained(30*time.Second, 0)
	})
}

func TestCrashBesideASuspectDoesNotCountAgainstIt(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	for name, c := range map[string]struct {
		suspects int
		crashing uint64
		takes    [2]time.Duration
	}{
		"the second suspect crashes": {2, 1, [2]time.Duration{8 * time.Second, 0}},
		"the first suspect crashes":  {2, 0, [2]time.Duration{8 * time.Second, 4 * time.Second}},
		"a new record crashes":       {1, 1, [2]time.Duration{8 * time.Second, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, true, 1, func(e *env) {
				e.configure(client.GroupConfig{Policy: client.GroupPolicy{MaxAttempts: 3, Visibility: 3 * time.Second}})
				e.publish(0, c.suspects)
				for range 2 {
					e.crashOn(0, [2]time.Duration{time.Second, time.Minute})
				}
				if c.suspects == 1 {
					e.publish(0, 1)
				}
				for i := 0; i < 6 && e.total().Lag > 0; i++ {
					e.crashOn(c.crashing, c.takes)
				}
				if l := e.deadLetters(0); len(l) != 1 || l[0].Offset != c.crashing {
					e.Errorf("dead letters: got %+v, want only offset %d", l, c.crashing)
				}
				e.awaitDrained(time.Second, 1)
			})
		})
	}
}

// crashOn runs a worker that crashes at the end of one record, and then lets its claims expire. takes is the handler's
// time by offset.
func (e *env) crashOn(offset uint64, takes [2]time.Duration) {
	ctx, cancel := context.WithTimeout(e.Context(), 20*time.Second)
	defer cancel()
	var crashed atomic.Bool
	c := e.node.Client()
	err := c.Consume(ctx, jobs, "g", client.ConsumeConfig{Concurrency: 4}, func(_ context.Context, d client.Delivery) error {
		select {
		case <-time.After(takes[d.Offset]):
		case <-ctx.Done():
		}
		if d.Offset == offset {
			crashed.Store(true)
			_ = c.Close() // requests in flight fail, as in a crash
			cancel()
		}
		return ctx.Err()
	})
	if !crashed.Load() {
		testkit.Must(e, err)
	}
	time.Sleep(4 * time.Second)
}
