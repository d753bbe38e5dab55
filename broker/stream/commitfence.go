package stream

import (
	"context"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// commitFence rejects state changes while shards are added, because adding shards routes keys to different shards. A
// commit increments inFlight before it reads required, and FenceCommits sets required before it reads inFlight.
// Therefore either the commit sees the fence, or FenceCommits sees the commit.
type commitFence struct {
	inFlight atomic.Int64                     // number of running commits that change state or have conditions on it
	required atomic.Pointer[[]requiredShards] // one for each concurrent addition; replaced, never modified
}

type requiredShards struct {
	count uint32
	until time.Time
}

func (r requiredShards) active() bool { return time.Now().Before(r.until) }

// enter admits a commit that was routed among the given number of shards. After success the caller must call leave.
func (f *commitFence) enter(shards uint32) error {
	f.inFlight.Add(1)
	if shards < f.count() {
		f.leave()
		return &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: ReasonMoving, Message: "shards are being added to the stream; nothing was written"}
	}
	return nil
}

func (f *commitFence) leave() { f.inFlight.Add(-1) }

// count returns the highest shard count that has not expired, or 0 if there is none.
func (f *commitFence) count() (highest uint32) {
	if all := f.required.Load(); all != nil {
		for _, r := range *all {
			if r.active() {
				highest = max(highest, r.count)
			}
		}
	}
	return highest
}

// set replaces the requirement for r.count, and drops those that have expired.
func (f *commitFence) set(r requiredShards) {
	for {
		old, all := f.required.Load(), []requiredShards{r}
		if old != nil {
			for _, other := range *old {
				if other.count != r.count && other.active() {
					all = append(all, other)
				}
			}
		}
		if f.required.CompareAndSwap(old, &all) {
			return
		}
	}
}

// PendingShards returns the count that FenceCommits has prepared the shard for, or 0 if there is no fence.
func (s *Shard) PendingShards() uint32 { return s.fence.count() }

// FenceCommits prepares the shard for its stream to grow to count shards. It reports whether the state map has keys or
// is being changed. If the map is empty, the shard rejects state changes from commits that were routed with a lower
// shard count. The fence ends after the given time limit, or when UnfenceCommits is called. next is the
// shard's next offset, read linearizably after the fence was set.
func (s *Shard) FenceCommits(ctx context.Context, count uint32, limit time.Duration) (hasState bool, next uint64, err error) {
	if s.Tables().Len(shardstate.TableCommits) > 0 {
		return true, 0, nil
	}
	s.fence.set(requiredShards{count, time.Now().Add(limit)})
	changing := s.fence.inFlight.Load() > 0
	view, err := s.ReadState(ctx)
	if err != nil {
		return false, 0, err
	}
	return changing || view.Len(shardstate.TableCommits) > 0, view.Next, nil
}

// UnfenceCommits ends the fence for count shards, if there is one.
func (s *Shard) UnfenceCommits(count uint32) { s.fence.set(requiredShards{count: count}) }
