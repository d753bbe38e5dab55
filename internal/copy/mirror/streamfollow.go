package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/mirrorstatus"
)

// streamFollower acts on each listing of one stream.
type streamFollower struct {
	*runner

	name   admin.Name
	wake   chan struct{}
	cancel context.CancelFunc

	latest     atomic.Pointer[pair] // what the shards copy, or nil if they are stopped
	shards     atomic.Pointer[[]*shardFollower]
	stopShards []context.CancelFunc
	running    sync.WaitGroup

	// startingSince is the time of the first listing after which copying should start, or zero once it has.
	startingSince time.Time

	settings outcome
	// settledMicros is when the stream was last known to need no copying, apart from the running shards. It begins as
	// the time of the first listing.
	settledMicros atomic.Int64
}

func (f *streamFollower) run(ctx context.Context) {
	defer f.stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		}
		if c := f.view.Load().catalogs; c.target.err == nil {
			f.settings.note(f.step(ctx, c))
		}
	}
}

func (f *streamFollower) step(ctx context.Context, c catalogs) (err error) {
	p := c.pair(f.name)
	if v := decide(p); !v.copies {
		f.startingSince = time.Time{}
		if f.stop(); v.state == mirrorstatus.Writable {
			f.settledMicros.Store(c.target.at.UnixMicro())
		}
		return nil
	}
	if c.source.err != nil {
		return nil //nolint:nilerr // the report has the listing's error once for all streams
	}
	if f.awaitsRevocations(p, c.target.at) {
		return nil
	}
	if needsSettings(p) {
		err = withSlot(ctx, f.limits.chores, func(ctx context.Context) (err error) {
			p, err = f.copySettings(ctx, p)
			return err
		})
	}
	if p.dst == nil || !decide(p).copies {
		f.stop()
		return err
	}
	if old := f.latest.Load(); old != nil && (old.dst.Incarnation != p.dst.Incarnation || old.dst.Mirror.Epoch != p.dst.Mirror.Epoch) {
		f.stop()
	}
	f.latest.Store(&p)
	f.startingSince = time.Time{}
	for _, s := range f.startShards(ctx, logShards(p.dst)) {
		s.noteListing(p, c.source.at)
	}
	if err == nil && !slices.ContainsFunc(f.followers(), func(s *shardFollower) bool { return s.imported.Load() == nil }) {
		f.settledMicros.Store(c.source.at.UnixMicro())
	}
	return err
}

func needsSettings(p pair) bool {
	if p.dst == nil {
		return true
	}
	_, needed, _ := admin.NewStandbyUpdate(*p.dst, *p.src) // copySettings reports the error
	return needed
}

func (f *streamFollower) followers() []*shardFollower {
	if shards := f.shards.Load(); shards != nil {
		return *shards
	}
	return nil
}

// startShards starts the missing followers of the first n shards, and returns all followers.
func (f *streamFollower) startShards(ctx context.Context, n int) []*shardFollower {
	shards := slices.Clip(f.followers())
	for i := len(shards); i < n; i++ {
		s := &shardFollower{shardCopy: f.newShardCopy(f.limits, &f.latest, i), wake: make(chan struct{}, 1), relist: f.relist}
		ctx, cancel := context.WithCancel(ctx)
		shards, f.stopShards = append(shards, s), append(f.stopShards, cancel)
		f.running.Go(func() { s.run(ctx) })
	}
	f.shards.Store(&shards)
	return shards
}

func (f *streamFollower) stop() {
	for _, cancel := range f.stopShards {
		cancel()
	}
	f.running.Wait()
	f.settledMicros.Store(f.completeAt().UnixMicro())
	f.stopShards = nil
	f.shards.Store(nil)
	f.latest.Store(nil)
}

// completeAt returns the time before which the standby has everything.
func (f *streamFollower) completeAt() time.Time {
	micros := f.settledMicros.Load()
	for _, s := range f.followers() {
		micros = min(micros, cmp.Or(s.completeMicros.Load(), micros))
	}
	return time.UnixMicro(micros)
}

// amend adds the lag in seconds and any lasting failure to a status from the listings.
func (f *streamFollower) amend(s *mirrorstatus.Stream) {
	err := f.settings.lasting()
	for i, shard := range f.followers() {
		if failed := cmp.Or(shard.records.lasting(), shard.bounds.lasting(), shard.groups.lasting(), shard.ids.failure.lasting()); err == nil && failed != nil {
			err = fmt.Errorf("shard %d: %w", i, failed)
		}
	}
	if err != nil && (s.State == mirrorstatus.Copying || s.State == mirrorstatus.Pending) {
		s.State, s.Reason = mirrorstatus.Retrying, err.Error()
	}
	lag := max(time.Since(f.completeAt()), 0)
	if s.State != mirrorstatus.Writable && (s.State != mirrorstatus.Copying || s.LagRecords > 0 || lag > graceTime) {
		s.LagSeconds = lag.Round(time.Millisecond).Seconds()
	}
}
