package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/internal/base/background"
)

// cleanupInterval is the delay before another attempt to delete an unused copy.
const cleanupInterval = 2 * time.Second

var errShardLost = errors.New("the shard is lost")

// keptCopy is an unused copy that the owner has not confirmed yet.
type keptCopy struct {
	place  catalog.ShardPlace // the assignment under which extent was measured
	extent datadir.Extent
	warned bool
	// behind is set once the owner has lacked data that this broker handed over. Later writes can raise the owner's
	// revision, but do not restore that data.
	behind error
}

// cleanUp deletes a shard's unused copy, if there is one. It returns false if it must be called again.
func (s *Service) cleanUp(ctx context.Context, key route.Key) (done bool) {
	l, found, err := s.Local.FindLeftover(key)
	if found {
		s.oldCopies.LoadOrStore(key, copyUnconfirmed)
		err = s.measure(ctx, key, &l)
	}
	if err != nil {
		s.Env.Log.Warn("failed to examine an unused copy of a shard; retrying", "incarnation", key.Incarnation, "shard", key.Shard, "error", err)
		return false
	}
	if !found {
		delete(s.kept, key)
		s.oldCopies.Delete(key)
		return true
	}
	log, kept := s.Env.Log.With("stream", l.Entry.Spec.Name.String(), "shard", key.Shard, "owner", l.Place.Owner), s.kept[key]
	if err := s.confirmUnused(ctx, key, &l, kept); err != nil {
		_, refused := errors.AsType[*refusal](err)
		lost := errors.Is(err, errShardLost)
		if refused || lost || isUnknownMethod(err) {
			s.oldCopies.Store(key, copyRetained)
		}
		if (refused || lost) && !kept.warned {
			kept.warned = true
			log.Warn("keeping an old copy of a shard, because it may be the only intact one; 'felix export' can read it", "error", err)
		} else {
			log.Debug("keeping an unused copy of a shard for now", "error", err)
		}
		if lost {
			delete(s.kept, key)
		}
		return lost
	}
	removed, err := s.Local.RemoveLeftover(key, &l)
	s.Env.Background.Report(background.ShardCleanup, fmt.Sprintf("%s shard %d", l.Entry.Spec.Name, key.Shard), err)
	if err != nil {
		log.Warn("failed to delete an unused copy of a shard; retrying", "error", err)
	}
	if removed {
		delete(s.kept, key)
		s.oldCopies.Delete(key)
		s.Env.Metrics.Moves.Freed.Inc()
		log.Info("deleted an unused copy of a shard")
	}
	return removed
}

// measure records a copy's extent in s.kept, once for each assignment.
func (s *Service) measure(ctx context.Context, key route.Key, l *local.Leftover) error {
	old := s.kept[key]
	if old != nil && old.place == l.Place {
		return nil
	}
	extent, err := s.Local.MeasureLeftover(ctx, key, l)
	if err != nil {
		return err
	}
	if old == nil || old.extent != extent {
		s.kept[key] = &keptCopy{extent: extent}
	}
	s.kept[key].place = l.Place
	return nil
}

// confirmUnused returns nil if the owner has confirmed that it has everything in the copy. It then brings this broker's
// assignments up to date, so that RemoveLeftover notices a shard that has moved back.
func (s *Service) confirmUnused(ctx context.Context, key route.Key, l *local.Leftover, kept *keptCopy) error {
	if s.Cluster.State().ShardLost(l.Entry, key.Shard) {
		return errShardLost
	}
	if kept.behind != nil {
		return kept.behind
	}
	if err := s.verify(ctx, key, l.Place.Owner, l.Place.Epoch, kept.extent, nil); err != nil {
		if r, ok := errors.AsType[*refusal](err); ok && r.Behind && l.Served {
			kept.behind = err
		}
		return err
	}
	if err := s.syncCatalog(ctx); err != nil {
		return err
	}
	if s.Cluster.State().ShardLost(l.Entry, key.Shard) {
		return errShardLost
	}
	return nil
}
