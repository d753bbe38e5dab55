package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// retentionPollInterval is how often a table with FollowRetention requests the oldest offset of each shard.
	retentionPollInterval = 2 * time.Second
	// retentionPollTimeout limits the requests of one poll.
	retentionPollTimeout = 10 * time.Second
	// removalCheckInterval is how often an idle table looks for a removal that is due.
	removalCheckInterval = 500 * time.Millisecond
	// quietShardWait, added to TableConfig.Interval, is the silence after which a shard counts as having no unsent change.
	quietShardWait = 2 * time.Second
)

// removal describes the records that retention had removed at one time. Its slices are indexed by shard.
//
// A removed record can have a successor that the table has yet to receive, also in another shard. Its key must not
// disappear in between, so a removal is due only once every shard has passed its end. A filtered shard without changes does
// not report its position, so it passes by staying silent.
type removal struct {
	oldest, ends []uint64
	silence      []time.Duration
}

// pollRetention sends each new removal to the table's goroutine until the feed ends.
func (f *tableFeed) pollRetention() {
	var reported []uint64
	var p retentionPoller
	for sleep.For(f.ctx, retentionPollInterval) == nil {
		r, err := p.poll(f.ctx, f.table, len(f.sub.Positions()), reported)
		if errors.Is(err, ErrUnsupported) {
			f.stop(fmt.Errorf("follow the retention of stream %s: %w; upgrade the broker or unset FollowRetention", f.table.stream, err))
			return
		}
		if err != nil || r == nil { // the subscription reports a failure that lasts
			continue
		}
		select {
		case f.removals <- r:
			reported = r.oldest
		case <-f.ctx.Done():
		}
	}
}

// retentionPoller requests the bounds of a table's shards.
type retentionPoller struct {
	// searches is set if the token grants only some keys. That permits a search by time, which costs the broker more.
	searches bool
}

// poll returns nil if the oldest offsets equal the reported ones.
func (p *retentionPoller) poll(ctx context.Context, t *Table, shards int, reported []uint64) (_ *removal, err error) {
	ctx, cancel := context.WithTimeout(ctx, retentionPollTimeout)
	defer cancel()
	r := &removal{oldest: make([]uint64, shards), ends: make([]uint64, shards), silence: make([]time.Duration, shards)}
	for shard := range uint32(shards) {
		if r.oldest[shard], _, err = p.bounds(ctx, t, shard, time.Time{}); err != nil {
			return nil, err
		}
	}
	if slices.Equal(r.oldest, reported) {
		return nil, nil
	}
	for shard := range uint32(shards) { // after all oldest offsets, so that the ends cover the removed records' successors
		if _, r.ends[shard], err = p.bounds(ctx, t, shard, time.UnixMicro(math.MaxInt64)); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// bounds returns a shard's oldest offset and its end. If p searches, both are the position of the given time.
func (p *retentionPoller) bounds(ctx context.Context, t *Table, shard uint32, at time.Time) (oldest, end uint64, _ error) {
	c := t.client
	if !p.searches {
		b, err := call[*wire.ShardBoundsView](ctx, c, &wire.ShardBounds{StreamRef: c.streamRef(t.stream), Shard: shard})
		if err == nil {
			return b.Oldest, b.End, nil
		}
		if codeOf(err) != wire.CodeForbidden {
			return 0, 0, err
		}
		p.searches = true
	}
	m, err := c.searchTime(ctx, t.stream, shard, at)
	if err != nil {
		return 0, 0, err
	}
	offset := max(deref(m.Offset), m.End)
	return offset, offset, nil
}

// nextBatch returns the subscription's next events. While it waits, it applies the removals and the held values that
// become due.
func (f *tableFeed) nextBatch() (ShardBatch, error) {
	if !f.table.cfg.FollowRetention && !f.awaitsPartial() {
		return f.sub.NextBatch(f.ctx)
	}
	for {
		f.applyDueRemoval()
		f.showPartial()
		began := time.Now()
		ctx, cancel := context.WithTimeout(f.ctx, removalCheckInterval)
		batch, err := f.sub.NextBatch(ctx)
		idle := errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil && f.ctx.Err() == nil
		cancel()
		if f.removal != nil {
			f.removal.countSilence(min(time.Since(began), removalCheckInterval), batch)
		}
		if !idle {
			return batch, err
		}
	}
}

// countSilence records a wait that ended with a batch, which can be empty.
func (r *removal) countSilence(waited time.Duration, batch ShardBatch) {
	for shard := range r.silence {
		r.silence[shard] += waited
	}
	if len(batch.Events) > 0 && int(batch.Shard) < len(r.silence) {
		r.silence[batch.Shard] = 0
	}
}

func (r *removal) due(positions []uint64, interval time.Duration) bool {
	for shard, end := range r.ends {
		reached := shard < len(positions) && positions[shard] >= end
		if !reached && r.silence[shard] < interval+quietShardWait {
			return false
		}
	}
	return true
}

// applyDueRemoval deletes the keys whose records were removed, once the table has caught up.
func (f *tableFeed) applyDueRemoval() {
	if f.removal == nil {
		select {
		case f.removal = <-f.removals:
		default:
			return
		}
	}
	t, r := f.table, f.removal
	if !t.synced {
		clear(r.silence)
		return
	}
	if !r.due(f.sub.Positions(), t.cfg.Interval) {
		return
	}
	f.removal = nil
	for key, at := range t.rows.origins {
		if int(at.shard) < len(r.oldest) && at.offset < r.oldest[at.shard] {
			f.show(tableRecord{key: key, deleted: true})
		}
	}
}
