package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
)

// skipsRecreation reports whether the subscription continues in a recreated stream that lacks its position.
func (cfg *SubscribeConfig) skipsRecreation() bool { return cfg.SkipLost && !cfg.EndOnRecreated }

// attachAtPosition subscribes at the position or, with SkipLost, at the next record that is available. restarted
// reports that the shard is read from its beginning, because its offsets are unrelated to the position.
func (s *Subscription) attachAtPosition(ctx context.Context, addr string) (a *attachment, lastAddr string, restarted bool, err error) {
	t := s.target
	t.incarnation = s.Incarnation()
	if s.interruption.shardRemoved {
		a, lastAddr, err = s.client.attach(ctx, t, Earliest(), addr)
		return a, lastAddr, true, err
	}
	first := t
	first.atFollower, s.interruption.toFollower = s.interruption.toFollower, false
	a, lastAddr, err = s.reattach(ctx, first, addr)
	switch cursor, ok := errors.AsType[*CursorError](err); {
	case !ok || !s.cfg.SkipLost:
	case cursor.Reason == wire.CursorTooOld:
		a, lastAddr, err = s.client.attach(ctx, t, Earliest(), lastAddr)
		// If the oldest record precedes the position, a restore lost the records at the position but kept older ones.
		// Skip forward, so that the older records are not delivered twice.
		if err == nil && a.hasOffsets && a.startOffset < s.Position() {
			a.close()
			a, lastAddr, err = s.client.attach(ctx, t, At(cursor.Available), lastAddr)
		}
	case cursor.Reason == wire.CursorPurged:
		if a, lastAddr, err = s.client.attach(ctx, t, At(s.Position()), lastAddr); err == nil {
			a.missedTombstones = true
		}
	case cursor.Recreated: // the broker lost its data, so the new stream reuses the offsets
		a, lastAddr, err = s.client.attach(ctx, t, Earliest(), lastAddr)
		restarted = true
	}
	if err != nil || !recreated(t.incarnation, a.incarnation) {
		return a, lastAddr, restarted, err
	}
	var midway bool
	if !restarted && !s.cfg.EndOnRecreated {
		midway, err = s.historyDiffers(ctx, a)
	}
	switch {
	case err != nil:
		a.close()
		return nil, lastAddr, false, err
	case s.cfg.EndOnRecreated, midway && !s.cfg.SkipLost && s.cfg.OnRecreated == nil:
		a.close()
		return nil, lastAddr, false, fmt.Errorf("%w, so reading cannot continue at offset %d", ErrStreamRecreated, s.Position())
	case midway:
		a.close()
		a, lastAddr, err = s.client.attach(ctx, t, Earliest(), lastAddr)
	}
	return a, lastAddr, restarted || midway, err
}

// rebasePosition moves the position to the first offset of a recreated stream's shard. The offsets below it never
// belonged to that stream, so they are not a gap. It also ends the history, which the new stream may never reach.
func (s *Subscription) rebasePosition(a *attachment, restarted bool) {
	switch replaced := recreated(s.Incarnation(), a.incarnation); {
	case restarted || replaced && a.firstOffset > s.Position():
		first := a.startOffset
		if a.incarnation != "" {
			first = min(first, a.firstOffset)
		}
		s.dec.expected, s.historyEnd = first, 0
		s.position.Store(first)
		if s.cfg.onRebased != nil {
			s.cfg.onRebased(first)
		}
	case replaced: // a restored stream keeps the offsets, but can be shorter
		s.historyEnd = min(s.historyEnd, a.liveOffset)
	}
}

// lostShard reports whether err rejects the subscription's shard because the stream was recreated with fewer shards.
// The rejection has no incarnation, so lostShard reads that of shard 0.
func (s *Subscription) lostShard(ctx context.Context, err error) bool {
	if s.Incarnation() == "" || s.interruption.shardRemoved || !s.interruption.policy.shardUnknown(err) {
		return false
	}
	t := s.target
	t.shard = 0
	probe, _, err := s.client.attach(ctx, t, Latest(), "")
	if err != nil {
		return false
	}
	probe.close()
	return recreated(s.Incarnation(), probe.incarnation)
}

// handleLostShard ends the subscription or, with SkipLost, makes it wait for its shard.
func (s *Subscription) handleLostShard() error {
	if !s.cfg.skipsRecreation() {
		return s.finish(fmt.Errorf("%w, and the new stream has no shard %d", ErrStreamRecreated, s.target.shard))
	}
	s.interruption.shardRemoved, s.interruption.awaitingShard = true, true
	if s.cfg.onRemoved != nil {
		s.cfg.onRemoved()
	}
	if s.cfg.OnShardRemoved != nil {
		s.cfg.OnShardRemoved()
	} else {
		s.client.log.Warn("the stream was recreated with fewer shards; waiting for the shard to be added",
			"stream", s.target.stream.String(), "shard", s.target.shard)
	}
	return nil
}

// awaitShard waits until the stream has the subscription's shard again. ResumeTimeout does not limit the wait.
func (s *Subscription) awaitShard(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(s.lifetime, func() { stop(ErrClosed) })()
	l, watch := s.interruption, s.client.newShardWatch(s.target.stream)
	defer watch.stop()
	for {
		switch count, err := watch.next(ctx); {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			l.policy.unknownSince = time.Time{}
			if count > s.target.shard {
				l.awaitingShard, l.timeSpent, l.lastErr = false, 0, nil
				s.retry.Reset()
				return nil
			}
		case !l.policy.allows(err, time.Now()):
			l.lastErr = err
			return s.finish(s.lostError(false))
		}
	}
}
