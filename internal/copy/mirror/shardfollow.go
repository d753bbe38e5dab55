package mirror

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

const (
	// pollWait is below the time after which a client with several addresses tries the next broker.
	pollWait = 2 * time.Second
	// A shard is active for activeTime after a record. If the polls do not suffice for all shards, the other shards wait
	// until a listing shows new records, or for idleInterval.
	activeTime     = 5 * time.Second
	activeInterval = 100 * time.Millisecond
	idleInterval   = 30 * time.Second
	boundsInterval = 5 * time.Second
	// graceTime is how long a failure or a missing confirmation is not reported. It outlasts an election.
	graceTime = 5 * time.Second
)

// failure is the latest error of an operation that has failed since a time.
type failure struct {
	err   error
	since time.Time
}

// outcome tracks a repeated operation. It has one writer at a time.
type outcome struct{ atomic.Pointer[failure] }

func (o *outcome) note(err error) {
	switch previous := o.Load(); {
	case err == nil:
		o.Store(nil)
	case previous == nil:
		o.Store(&failure{err, time.Now()})
	default:
		o.Store(&failure{err, previous.since})
	}
}

// lasting returns the error if the operation has failed for graceTime.
func (o *outcome) lasting() error {
	if f := o.Load(); f != nil && time.Since(f.since) >= graceTime {
		return f.err
	}
	return nil
}

// shardFollower copies a shard continuously.
type shardFollower struct {
	*shardCopy

	wake           chan struct{} // a listing shows a change
	relist         chan<- struct{}
	activeAt       time.Time
	imported       atomic.Pointer[page] // the last page, or nil
	completeMicros atomic.Int64         // see page.completeAt; 0 if unknown

	records, bounds, groups outcome
}

func (f *shardFollower) run(ctx context.Context) {
	f.limits.shards.Add(1)
	defer f.limits.shards.Add(-1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { f.followBounds(ctx) })
	for delay := sleep.Doubling(50*time.Millisecond, 2*time.Second); ; {
		err := f.probe(ctx)
		if err == nil {
			err = f.transfer(ctx, f.next, f.noteImport)
		}
		if f.records.Load() == nil {
			delay.Reset()
			if _, stopped := errors.AsType[stopError](err); stopped || errors.Is(err, errLayout) {
				sleep.Wake(f.relist)
			}
		}
		f.records.note(err)
		if sleep.For(ctx, sleep.Jitter(delay.NextBackOff())) != nil {
			return
		}
	}
}

// probe checks that a shard responds in both clusters, if it is listed as unavailable.
func (f *shardFollower) probe(ctx context.Context) error {
	p, i := f.latest.Load(), int(f.src.Shard)
	if _, known := shardOf(p.dst, i); !known {
		if _, err := f.standbyEnd(ctx, f.limits.probes); err != nil {
			return err
		}
	}
	if _, known := shardOf(p.src, i); known {
		return nil
	}
	return wrap("read the source", withSlot(ctx, f.limits.probes, func(ctx context.Context) error {
		_, err := f.Source.ReadBounds(ctx, f.src)
		return err
	}))
}

// next waits until the source may have new records, and reads them.
func (f *shardFollower) next(ctx context.Context, previous *page) (*page, error) {
	if previous.end > previous.start {
		f.activeAt = time.Now()
	}
	if !previous.isLast() {
		return f.readAfter(ctx, previous, 0)
	}
	if previous.end == previous.start {
		if err := f.checkStandby(ctx); err != nil {
			return nil, err
		}
	}
	pause := idleInterval
	if time.Since(f.activeAt) < activeTime || f.limits.shards.Load() <= maxPolls {
		pause = activeInterval
		if f.limits.polls.TryAcquire(1) {
			defer f.limits.polls.Release(1)
			if previous.end == previous.start { // a broker that is stopping or busy may not wait
				_ = sleep.For(ctx, activeInterval-time.Since(previous.completeAt)) // the read checks ctx
			}
			return f.readAfter(ctx, previous, pollWait)
		}
	}
	if err := sleep.UntilWoken(ctx, sleep.Jitter(pause), f.wake); err != nil {
		return nil, err
	}
	if err := f.checkStandby(ctx); err != nil {
		return nil, err
	}
	// The shortest wait omits the overlap unless there are new records.
	return f.readAfter(ctx, previous, time.Millisecond)
}

// checkStandby returns an error if the standby has lost imported records. On an idle shard, no import reveals that.
func (f *shardFollower) checkStandby(ctx context.Context) error {
	last := f.imported.Load()
	if listed, known := shardOf(f.latest.Load().dst, int(f.dst.Shard)); last == nil || !known || listed.NextOffset >= last.end {
		return nil
	}
	end, err := f.standbyEnd(ctx, f.limits.imports)
	if err == nil && end < last.end {
		return transientError("the standby has lost records")
	}
	return err
}

func (f *shardFollower) noteImport(p *page) {
	if last := f.imported.Swap(p); last != nil && p.start < last.end { // the standby has lost records
		f.completeMicros.Store(p.completeAt.UnixMicro())
	}
	f.noteComplete(p.completeAt)
	f.records.note(nil)
}

func (f *shardFollower) noteComplete(at time.Time) {
	for old := f.completeMicros.Load(); old < at.UnixMicro() && !f.completeMicros.CompareAndSwap(old, at.UnixMicro()); {
		old = f.completeMicros.Load()
	}
}

// noteListing compares the last page with both streams. The source was listed at the given time.
func (f *shardFollower) noteListing(p pair, at time.Time) {
	last := f.imported.Load()
	shard, known := shardOf(p.src, int(f.src.Shard))
	if last == nil || !known {
		return
	}
	standby, listed := shardOf(p.dst, int(f.dst.Shard))
	mayHaveLost := listed && standby.NextOffset < min(last.end, shard.NextOffset)
	if mayHaveLost || shard.NextOffset != last.end || shard.OldestOffset != last.OldestOffset {
		sleep.Wake(f.wake)
	}
	if !mayHaveLost && shard.NextOffset <= last.end && f.records.Load() == nil {
		f.noteComplete(at)
	}
}

// keptInterval is how often unchanged bounds are copied, because no page shows that kept tombstones were released.
const keptInterval = 5 * time.Minute

// matchesSource reports whether the standby's records are known to match the source's.
func (f *shardFollower) matchesSource() bool {
	return f.imported.Load() != nil && f.records.Load() == nil
}

// followBounds copies the bounds while the records match the source's. The first shard also confirms the standby to its
// broker, because an idle stream receives no other request while positions are held back.
func (f *shardFollower) followBounds(ctx context.Context) {
	var followed *page
	var followedAt time.Time
	for pause := time.Second; sleep.For(ctx, sleep.Jitter(pause)) == nil; {
		if pause = time.Second; !f.matchesSource() {
			continue
		}
		var err error
		last := f.imported.Load()
		if followed == nil || !followed.isLast() || !sameBounds(followed, last) || last.Compaction.Purged > 0 && time.Since(followedAt) > keptInterval {
			if err = f.copyBounds(ctx); err == nil {
				followed, followedAt = last, time.Now()
			}
		}
		if err == nil && f.dst.Shard == 0 {
			_, err = f.storeGroups(ctx, nil)
		}
		if f.bounds.note(err); err == nil {
			pause = boundsInterval
		}
	}
}

func sameBounds(a, b *page) bool {
	marks := a.Compaction
	marks.LogBytes = b.Compaction.LogBytes
	return a.OldestOffset == b.OldestOffset && marks == b.Compaction
}
