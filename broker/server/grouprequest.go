package server

import (
	"context"

	"felix.dev/felix/broker/wire"
)

// GroupRequest serves a consumer group request of the broker itself, on any shard of the cluster. It checks no
// permission. The request must be safe to repeat, and must not be a poll or return records.
func (s *Server) GroupRequest(ctx context.Context, m wire.ShardRequest) (wire.Message, error) {
	return s.svc.GroupRequest(ctx, m)
}
