package felix

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"felix.dev/felix/client"
)

const (
	// maxBatchRecords is the most records that the client's NextBatch returns.
	maxBatchRecords = 1024
	// checkpointDelay is the time between a change of the position and its saving.
	checkpointDelay = time.Second
)

// recordSource is a subscription to one shard or to a whole stream.
type recordSource interface {
	// next returns at most one record if single is set. With --to-end, client.ErrEndReached follows the last record.
	next(ctx context.Context, single bool) (client.ShardBatch, error)
	// Checkpoint returns the position after the records that next has returned.
	Checkpoint() client.Checkpoint
}

type streamSource struct {
	*client.StreamSubscription

	run *subRun
}

func (s streamSource) next(ctx context.Context, single bool) (batch client.ShardBatch, err error) {
	if single {
		var e client.ShardEvent
		e, err = s.Next(ctx)
		batch = client.ShardBatch{Shard: e.Shard, Events: []client.Event{e.Event}}
	} else {
		batch, err = s.NextBatch(ctx)
	}
	if e, ok := errors.AsType[*client.ShardError](err); ok {
		err = s.run.explainReadError(e.Err, e.Shard)
	}
	return batch, err
}

type shardSource struct {
	sub *client.Subscription
	run *subRun
	// beforeEnd is set if sub has returned a record past the end of --to-end. It is the position before that record.
	beforeEnd client.Checkpoint
}

func (s *shardSource) next(ctx context.Context, single bool) (batch client.ShardBatch, err error) {
	o, live := s.run.opts, s.sub.LiveOffset()
	stopsAtOffset := o.toEnd && !o.latestPerKey
	if stopsAtOffset && (!s.sub.HasOffsets() || s.sub.Position() >= live) || o.toEnd && s.run.synced.Load() {
		return batch, client.ErrEndReached
	}
	var before client.Checkpoint
	if stopsAtOffset && s.run.file != nil { // a checkpoint cannot point into a batch
		before, single = s.sub.Checkpoint(), true
	}
	if batch.Shard = s.sub.Shard(); single {
		batch.Events = make([]client.Event, 1)
		batch.Events[0], err = s.sub.Next(ctx)
	} else {
		batch.Events, err = s.sub.NextBatch(ctx)
	}
	if err != nil {
		return batch, s.run.explainReadError(err, batch.Shard)
	}
	if stopsAtOffset {
		if batch.Events = eventsBefore(batch.Events, live); len(batch.Events) == 0 {
			s.beforeEnd = before
		}
	}
	return batch, nil
}

// Checkpoint implements recordSource.
func (s *shardSource) Checkpoint() client.Checkpoint { return cmp.Or(s.beforeEnd, s.sub.Checkpoint()) }

func eventsBefore(events []client.Event, end uint64) []client.Event {
	for i, e := range events {
		if e.HasOffset && e.Offset >= end {
			return events[:i]
		}
	}
	return events
}

// pauser interrupts the wait for records. Only between two reads has every record that the subscription returned also
// been printed, so callbacks and timers leave their work to the reading goroutine. It is safe for concurrent use.
type pauser struct {
	cancel    atomic.Pointer[context.CancelFunc]
	timer     atomic.Pointer[time.Timer]
	scheduled atomic.Bool
}

// begin returns a context that the next pause cancels.
func (p *pauser) begin(ctx context.Context) (context.Context, context.CancelFunc) {
	p.stop()
	ctx, cancel := context.WithCancel(ctx)
	p.cancel.Store(&cancel)
	p.scheduled.Store(false)
	return ctx, cancel
}

func (p *pauser) now() {
	if cancel := p.cancel.Load(); cancel != nil {
		(*cancel)()
	}
}

// after schedules a pause, unless one is scheduled already.
func (p *pauser) after(d time.Duration) {
	if p.scheduled.CompareAndSwap(false, true) {
		p.timer.Store(time.AfterFunc(d, p.now))
	}
}

func (p *pauser) stop() {
	if timer := p.timer.Swap(nil); timer != nil {
		timer.Stop()
	}
}

// advanced schedules the saving of the checkpoint. Nothing is scheduled while the position is unchanged, because a pause
// also abandons an attempt to reconnect.
func (r *subRun) advanced() {
	if r.file != nil {
		r.pauses.after(checkpointDelay)
	}
}

// read prints the records of src. It returns nil at the end of --to-end.
func (r *subRun) read(ctx context.Context, src recordSource) error {
	defer r.pauses.stop()
	for {
		if paused, err := r.readUntilPause(ctx, src); !paused {
			return err
		}
	}
}

func (r *subRun) readUntilPause(parent context.Context, src recordSource) (paused bool, _ error) {
	ctx, cancel := r.pauses.begin(parent)
	defer cancel()
	if err := r.settle(src); err != nil {
		return false, err
	}
	for {
		batch, err := src.next(ctx, r.nearCount())
		if err == nil {
			if err = r.printBatch(batch.Shard, batch.Events); err == nil {
				r.advanced()
				continue
			}
			if !errors.Is(err, errCountReached) { // the position now includes records that were not written
				return false, err
			}
		}
		if errors.Is(err, context.Canceled) && ctx.Err() != nil && parent.Err() == nil {
			return true, nil
		}
		if errors.Is(err, client.ErrEndReached) {
			err = nil
		}
		return false, cmp.Or(r.settle(src), err)
	}
}

// nearCount reports whether --count can end within the next batch although the subscription's position must be exact.
func (r *subRun) nearCount() bool {
	o := r.opts
	return o.count > 0 && o.count-r.received < maxBatchRecords && (r.file != nil || o.toEnd || o.latestPerKey)
}

// settle saves and reports the state of src. All the records that src has returned must have been printed.
func (r *subRun) settle(src recordSource) error {
	if err := r.saveCheckpoint(src); err != nil {
		return err
	}
	r.reportSynced()
	return nil
}
