package replica

import (
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func TestRetentionExpiresQuietShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{Spec: spec(testSpec{MaxAge: time.Hour})})
		empty := a.shard(key).Info().LogBytes
		stalled, err := a.shard(key).Subscribe(stream.SubscribeOptions{ID: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer stalled.Close()
		if r := a.wait(a.publishAsync(key, idempotentPublish(0, "old"))); r.Err != nil {
			t.Fatal(r.Err)
		}
		b.clockOffset.Store(int64(40 * time.Minute))
		a.mustPublish(key, "new")
		for want, minutes := range []time.Duration{50, 80, 120} {
			b.clockOffset.Store(int64(minutes * time.Minute))
			a.g.proposeTrims()
			b.settle()
			for _, k := range b.nodes {
				if want == 2 {
					k.awaitLogBytes(t, key, empty)
				}
				if i := k.shard(key).Info(); i.Oldest != uint64(want) || (i.LogBytes == empty) != (want == 2) {
					t.Errorf("%s after %d minutes: %+v, want oldest offset %d", k.name, minutes, i, want)
				}
			}
		}
		if _, st := stalled.Next(1<<10, 1<<10); st != stream.Ended || stalled.End().Reason != stream.EndTooOld {
			t.Errorf("stalled subscriber: status %v, want too_old", st)
		}
		if r := a.wait(a.publishAsync(key, idempotentPublish(0, "old"))); r.Err != nil || r.Offset != 0 {
			t.Errorf("duplicate of an expired batch: %+v", r)
		}
		if got := a.mustPublish(key, "next"); got != 2 {
			t.Errorf("next offset %d, want 2", got)
		}
		b.checkReplicasEqual(key)
	})
}

func TestRetentionBySizeKeepsTailRing(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{Spec: spec(testSpec{MaxAge: time.Hour, MaxBytes: 16 << 10})})
		lagging, err := a.shard(key).Subscribe(stream.SubscribeOptions{ID: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer lagging.Close()
		for range 10 {
			a.mustPublish(key, string(make([]byte, 4<<10)))
		}
		for range 2 { // the second check starts from the advanced oldest offset
			a.g.proposeTrims()
			b.settle()
		}
		if a.shard(key).Oldest() == 0 {
			t.Fatal("the size limit removed nothing")
		}
		if _, st := lagging.Next(64<<10, 64<<10); st == stream.Ended || st == stream.Idle {
			t.Errorf("lagging subscriber: status %v, want records", st)
		}
	})
}

func (k *node) awaitLogBytes(t *testing.T, key ShardKey, limit int64) {
	t.Helper()
	testkit.Eventually(t, "retention frees space", func() bool { return k.shard(key).Info().LogBytes <= limit })
}

func TestFreeingSpaceDoesNotBlockApply(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{Spec: spec(testSpec{MaxBytes: 32 << 10})})
		for range 20 {
			a.mustPublish(key, string(make([]byte, 4<<10)))
		}
		entered, release := a.fs.Hold(faultfs.OpRemove, faultfs.HasSuffix(".log"))
		defer release()
		a.g.proposeTrims()
		<-entered
		a.mustPublish(key, "during the removal")
		release()
		a.awaitLogBytes(t, key, 32<<10)
	})
}

// countingLog counts the retention checks of a log.
type countingLog struct {
	segments

	checks *atomic.Int64
}

func (l countingLog) TrimPoint(maxBytes int64, maxAge time.Duration, all bool) (uint64, error) {
	l.checks.Add(1)
	return l.segments.TrimPoint(maxBytes, maxAge, all)
}

func TestRetentionSkipsIdleShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var checks atomic.Int64
		b := newFixture(t, 1, func(cfg *Config) {
			open := cfg.OpenLog
			cfg.OpenLog = func(o Opening) (Log, error) {
				l, err := open(o)
				s, _ := l.(segments)
				return countingLog{s, &checks}, err
			}
		})
		a := b.lead(0)
		limits := Opening{Spec: spec(testSpec{MaxAge: time.Hour, MaxBytes: 1 << 20})}
		b.openShard(a, 0, limits)
		key := b.openShard(a, 1, limits)
		a.g.proposeTrims()
		a.mustPublish(key, "old")
		a.g.proposeTrims()

		checks.Store(0)
		b.clockOffset.Store(int64(59 * time.Minute))
		a.g.proposeTrims()
		if got := checks.Load(); got != 0 {
			t.Errorf("check retention before a record expires: got %d calls of TrimPoint, want 0", got)
		}
		b.clockOffset.Store(int64(61 * time.Minute))
		a.g.proposeTrims()
		if got := a.shard(key).Oldest(); got != 1 {
			t.Errorf("check retention after a record has expired: got oldest offset %d, want 1", got)
		}
	})
}
