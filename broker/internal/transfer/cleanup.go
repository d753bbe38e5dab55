package transfer

import (
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker/internal/backend"
	"felix.dev/felix/broker/internal/backend/local"
	"felix.dev/felix/broker/route"
)

// cleanupInterval is the delay before another attempt to delete an unused copy.
const cleanupInterval = 2 * time.Second

// cleanUp deletes a shard's unused copy, if there is one. It returns false if it must be called again.
func (s *Service) cleanUp(ctx context.Context, key route.Key) (done bool) {
	l, found, err := s.Local.FindLeftover(key)
	if err != nil {
		s.Env.Log.Warn("failed to look for an unused copy of a shard; retrying", "incarnation", key.Incarnation, "shard", key.Shard, "error", err)
	}
	if !found {
		return err == nil
	}
	log := s.Env.Log.With("stream", l.Entry.Spec.Name.String(), "shard", key.Shard, "owner", l.Place.Owner)
	if s.Cluster.State().ShardLost(l.Entry, key.Shard) {
		log.Warn("keeping an old copy of a lost shard until its stream is deleted; 'felix export' can read it")
		return true
	}
	if err := s.confirmUnused(ctx, key, &l); err != nil {
		log.Debug("keeping an unused copy of a shard for now", "error", err)
		return false
	}
	removed, err := s.Local.RemoveLeftover(key, &l)
	if err != nil {
		log.Warn("failed to delete an unused copy of a shard; retrying", "error", err)
	}
	if removed {
		s.Env.Metrics.Moves.Freed.Inc()
		log.Info("deleted an unused copy of a shard")
	}
	return removed
}

// confirmUnused brings this broker's assignments up to date, so that RemoveLeftover notices a shard that has moved
// back. For the log of a former owner, it also checks that the present owner has opened its own copy.
func (s *Service) confirmUnused(ctx context.Context, key route.Key, l *local.Leftover) error {
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	if err := s.syncCatalog(ctx); err != nil || !l.Served {
		return err
	}
	req := pageRequest{Incarnation: key.Incarnation, Shard: key.Shard, Epoch: l.Place.Epoch, From: noRecords, State: true}
	if err := s.Peers.Call(ctx, l.Place.Owner, methodPage, req, nil); err != nil {
		return fmt.Errorf("the owner has not confirmed its copy: %w", err)
	}
	return nil
}
