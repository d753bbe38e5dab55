package broker

import (
	"context"
	"log/slog"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/stream"
)

// openDatabases serves the streams that are kept in databases: every broker of the cluster
// does, and nobody owns them.
func (s *clusterStreams) openDatabases(ctx context.Context, entries []catalog.Entry) {
	wanted := make(map[route.Key]bool)
	for i := range entries {
		e := &entries[i]
		if e.Spec.Durability != catalog.Postgres {
			continue
		}
		k := keyOf(e, 0)
		wanted[k] = true
		d := s.where.inDatabase(k)
		if d != nil && (e.Deleting || d.entry.Spec == e.Spec) {
			continue
		}
		if d != nil {
			s.closeDatabase(ctx, k, d, stream.EndShutdown)
		}
		d, err := s.opener.openDatabase(e, s.wake)
		s.trouble(k, e, 0, err)
		if err == nil {
			s.where.databases.Store(k, d)
		}
	}
	for k, d := range s.databases() {
		if !wanted[k] {
			s.closeDatabase(ctx, k, d, stream.EndDeleted)
		}
	}
}

// databases are the shards that are in databases.
func (s *clusterStreams) databases() map[route.Key]*databaseShard {
	out := make(map[route.Key]*databaseShard)
	s.where.databases.Range(func(key, value any) bool {
		k, isKey := key.(route.Key)
		d, isShard := value.(*databaseShard)
		if isKey && isShard {
			out[k] = d
		}
		return true
	})
	return out
}

// closeDatabase ends a shard: its readers get what is there and are told why.
func (s *clusterStreams) closeDatabase(ctx context.Context, k route.Key, d *databaseShard, reason stream.EndReason) {
	s.where.databases.Delete(k)
	s.where.wake()
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), reopenWait)
	defer cancel()
	if err := closeShards(wait, d.toClose(), reason); err != nil {
		s.log.Warn("failed to close shard", slog.String("stream", d.entry.Spec.Name.String()),
			slog.String("reason", reason.String()), slog.Any("error", err))
	}
}

// endInDatabase says where a stream ends that is being deleted. All brokers may say it.
func (s *clusterStreams) endInDatabase(ctx context.Context, e *catalog.Entry) (done bool) {
	d := s.where.inDatabase(keyOf(e, 0))
	if d == nil || ended(e, 0) {
		return true
	}
	err := within(ctx, func(ctx context.Context) error {
		d.log.Stop()
		if k := d.open.Load(); k != nil {
			if err := k.Close(ctx, stream.EndDeleted); err != nil {
				s.log.Warn("failed to close shard before deletion", slog.String("stream", e.Spec.Name.String()), slog.Any("error", err))
			}
		}
		return s.reportEnd(context.WithoutCancel(ctx), e, 0, d.endAt())
	})
	return err == nil
}
