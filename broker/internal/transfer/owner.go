package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"

	"felix.dev/felix/broker/internal/backend"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/shardstate"
)

// Register installs the handlers through which other brokers copy and fence this broker's shards.
func (s *Service) Register(fetches *replica.Fetches) {
	fetches.ServeOwned(s.read)
	fetches.ServeOwnedState(func(key replica.ShardKey) (*shardstate.State, bool) {
		if k := s.Local.Shard(route.Key(key)); k != nil {
			return k.Tables(), true
		}
		return nil, false
	})
	for _, method := range []string{methodPage, methodFence} {
		s.Peers.HandleCall(method, func(ctx context.Context, from string, body json.RawMessage) (any, error) {
			var req pageRequest
			if err := json.Unmarshal(body, &req); err != nil {
				return nil, fmt.Errorf("broker: shard page request: %w", err)
			}
			if err := s.Sync(ctx); err != nil {
				return nil, err
			}
			k := s.Local.Shard(req.key())
			if k == nil || k.Epoch != req.Epoch || k.Segments == nil {
				return nil, backend.NotReady("the shard is not on this broker", nil)
			}
			if k.Tables().Revision() > 0 && !req.State {
				return nil, fmt.Errorf("broker: %s runs a release that cannot store the shard's state", from)
			}
			if method == methodFence {
				if err := s.Local.Fence(ctx, req.key(), from); err != nil {
					return nil, err
				}
			}
			page, err := s.read(replica.ShardKey(req.key()), req.From, pageBytes)
			response := encodePage(page)
			response.State = k.Tables().Revision() > 0
			return response, err
		})
	}
}

// read returns committed records of a shard that this broker owns.
func (s *Service) read(key replica.ShardKey, from uint64, maxBytes int) (replica.Page, error) {
	k := s.Local.Shard(route.Key(key))
	if k == nil || k.Segments == nil {
		return replica.Page{}, replica.ErrNoShard
	}
	page := replica.Page{Oldest: k.Oldest(), Next: k.Mark()}
	if from < page.Oldest || from >= page.Next {
		return page, nil
	}
	records, _, err := k.Segments.Records(from, maxBytes, nil)
	if err != nil {
		k.Health.Log.Warn("failed to read records requested by another broker", slog.Uint64("from", from), slog.Any("error", err))
		return page, err
	}
	page.Records = slices.DeleteFunc(records, func(r seglog.Record) bool { return r.Base >= page.Next })
	return page, nil
}
