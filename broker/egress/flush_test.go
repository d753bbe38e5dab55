package egress

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/stream"
)

const testFlushDelay = 10 * time.Millisecond

// busySubscriber returns a subscriber whose last write had several records, and a function that checks how many records
// it has received since.
func busySubscriber(t *testing.T, delay time.Duration, cfg stream.Config) (*fixture, *stream.Subscription, func(int)) {
	x := newFixture(t, Config{FlushDelay: delay}, cfg)
	w := newFakeStream(0)
	t.Cleanup(w.drop)
	sub, _ := x.run(t, w)
	const queued = 3
	for range queued {
		x.publish(t, 10)
		synctest.Wait()
	}
	w.grant(1 << 30)
	received := func(n int) {
		t.Helper()
		synctest.Wait()
		got, _, _ := w.offsets(t)
		consecutive(t, got, queued+n)
	}
	received(0)
	return x, sub, received
}

func TestFlushDelayBatchesWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _, received := busySubscriber(t, testFlushDelay, stream.Config{})
		writes := x.Stats().Writes
		for range 5 {
			x.publish(t, 10)
			received(0)
			time.Sleep(testFlushDelay / 5)
		}
		received(5)
		if n := x.Stats().Writes - writes; n != 1 {
			t.Errorf("the batch took %d writes", n)
		}
		x.publish(t, 10)
		received(5)
		time.Sleep(testFlushDelay)
		received(6)
		x.publish(t, 10) // the last batch had one record, which ends batching
		received(7)
	})
}

func TestFlushDelaySendsLoneRecordAtOnce(t *testing.T) {
	for _, delay := range []time.Duration{0, testFlushDelay} {
		synctest.Test(t, func(t *testing.T) {
			x, _, received := busySubscriber(t, delay, stream.Config{})
			time.Sleep(delay)
			x.publish(t, 10)
			received(1)
		})
	}
}

func TestFlushDelayEndsEarly(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg           stream.Config
		records, size int
	}{
		"record limit": {stream.Config{BatchEvents: 4}, 4, 10},
		"byte limit":   {stream.Config{BatchBytes: 1000}, 2, 600},
		"full write":   {stream.Config{}, 2, 20 << 10},
		"lag limit":    {stream.Config{Queue: stream.Queue{Entries: 10}}, 3, 10},
		"Block policy": {stream.Config{Queue: stream.Queue{OnFull: stream.Block}}, 1, 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x, _, received := busySubscriber(t, testFlushDelay, tc.cfg)
				for range tc.records {
					received(0)
					x.publish(t, tc.size)
				}
				received(tc.records)
			})
		})
	}
}

func TestShutdownFlushesDelayedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, sub, received := busySubscriber(t, testFlushDelay, stream.Config{})
		x.publish(t, 10)
		received(0)
		sub.Stop(stream.EndShutdown)
		received(1)
	})
}

func TestFlushDelayRange(t *testing.T) {
	for delay, valid := range map[time.Duration]bool{-1: false, 0: true, time.Microsecond: true, time.Millisecond: true, time.Second: true, time.Minute: false} {
		if err := (&Config{FlushDelay: delay}).Validate(); (err == nil) != valid {
			t.Errorf("%v: got error %v", delay, err)
		}
	}
}

func TestFlushDelayStartsAtFirstRecord(t *testing.T) {
	for _, delay := range []time.Duration{200 * time.Microsecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			x, _, received := busySubscriber(t, delay, stream.Config{})
			time.Sleep(delay / 2)
			x.publish(t, 10)
			time.Sleep(delay - 1)
			x.publish(t, 10)
			received(0)
			time.Sleep(time.Nanosecond)
			received(2)
		})
	}
}

// BenchmarkTimerPrecision reports the time that an idle process takes for a delay of 200 µs.
func BenchmarkTimerPrecision(b *testing.B) {
	var t timers
	defer t.close()
	fired := make(chan struct{})
	for b.Loop() {
		t.At(time.Now().Add(200*time.Microsecond), func() { fired <- struct{}{} })
		<-fired
	}
}
