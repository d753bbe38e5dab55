package replica

import (
	"context"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/sleep"
)

var _ stream.LeaderConfirmer = (*shard)(nil)

// ConfirmLeader implements stream.LeaderConfirmer. It waits for the read index, because a follower or the previous leader
// can deliver a committed record before this leader has applied it.
func (s *shard) ConfirmLeader(ctx context.Context) error {
	index, err := s.g.ReadIndex(ctx)
	if err == nil {
		err = s.g.awaitApplied(ctx, index)
	}
	if err != nil {
		return notLeaderError(err)
	}
	return nil
}

// awaitApplied waits until the leader has applied an entry. A stuck leader stops serving, which ends the wait.
func (g *Group) awaitApplied(ctx context.Context, index uint64) error {
	if g.appliedIndex.Load() >= index {
		return nil
	}
	for delays := sleep.Doubling(50*time.Microsecond, 20*time.Millisecond); g.appliedUpTo() < index; {
		if !g.Serving() {
			return stream.ErrNotLeader
		}
		if err := sleep.For(ctx, delays.NextBackOff()); err != nil {
			return err
		}
	}
	return nil
}
