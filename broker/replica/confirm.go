package replica

import (
	"context"

	"felix.dev/felix/broker/stream"
)

var _ stream.LeaderConfirmer = (*shard)(nil)

// ConfirmLeader implements stream.LeaderConfirmer. It need not wait for a read index: a serving leader has applied all
// entries of earlier terms, and applies each of its own entries before acknowledging that entry.
func (s *shard) ConfirmLeader(ctx context.Context) error {
	if !s.g.Serving() {
		return notLeaderError(nil)
	}
	if err := s.g.confirmLeader(ctx, s.g.servingTerm.Load()); err != nil {
		return notLeaderError(err)
	}
	return nil
}
