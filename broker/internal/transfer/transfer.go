package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/backend"
	"felix.dev/felix/broker/internal/backend/local"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/inventory"
)

const (
	pageBytes = 512 << 10
	// maxFenceLag is the lag, in offsets, at or below which the destination asks the owner to stop accepting writes.
	maxFenceLag = 1024
	// noRecords is a start offset that requests a shard's offset range without any records.
	noRecords = math.MaxUint64
)

// Service implements both the source and the destination side of shard transfers on one broker.
type Service struct {
	Env      *backend.Env
	Peers    *peer.Transport
	Local    *local.Backend
	Journals *local.Journals
	// Sync waits until this broker has reconciled its shards with its copy of the catalog.
	Sync func(context.Context) error
}

// Pull copies a shard from its owner to this broker and fences the owner. It implements cluster.Config.MoveShard.
func (s *Service) Pull(ctx context.Context, m cluster.ShardMove) error {
	if err := s.pull(ctx, &m); err != nil {
		return fmt.Errorf("broker: move shard %d of %s from %s: %w", m.Shard, m.Entry.Spec.Name, m.From, err)
	}
	return nil
}

func (s *Service) pull(ctx context.Context, m *cluster.ShardMove) error {
	if err := s.Sync(ctx); err != nil { // if this broker owned the shard before, Sync closes the old log
		return err
	}
	conn, err := s.Peers.Dial(ctx, m.From, peer.KindFetch, "")
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the connection is only read from, so a close error is harmless
	src := &source{peers: s.Peers, move: m, conn: conn}
	bounds, err := src.read(ctx, noRecords)
	if err != nil {
		return err
	}
	log, err := s.openCopy(&m.Entry, int(m.Shard), bounds.Oldest)
	if err != nil {
		return err
	}
	if err = s.verifyPrefix(ctx, src, log); err == nil {
		err = s.copyShard(ctx, src, log)
	}
	return errors.Join(err, log.Close())
}

// openCopy opens the local copy of a shard, continuing an earlier attempt if possible. oldest is the owner's oldest
// offset.
func (s *Service) openCopy(e *catalog.Entry, shard int, oldest uint64) (*seglog.Log, error) {
	cfg, err := s.Env.CopyConfig(e, shard)
	if err != nil {
		return nil, err
	}
	cfg.First = max(e.FirstOffsets[shard], oldest) // not Entry.NewLogOffset, which can be above the start of the owner's log
	// If this broker owned the shard before, discard its old journal, which would otherwise be replayed over the copy.
	if err := s.Journals.Forget(e, shard); err != nil {
		return nil, err
	}
	if err := (inventory.Log{FS: cfg.FS, Dir: cfg.Dir}).Forget(); err != nil {
		return nil, err
	}
	log, recovery, err := seglog.Open(cfg)
	if err == nil && recovery.Corruption != nil { // discard the corrupt copy and start with an empty log
		if err = errors.Join(log.Close(), datadir.RemoveTransferMarker(s.Env.Volume, cfg.Dir)); err == nil {
			err = datadir.RemoveLog(cfg.FS, cfg.Dir)
		}
		if err == nil {
			log, _, err = seglog.Open(cfg)
		}
	}
	if err != nil {
		return nil, err
	}
	log.SetRetention(backend.ShardRetention(&e.Spec))
	if log.Next() >= oldest {
		return log, nil
	}
	if err := log.Reset(oldest); err != nil { // the owner has already deleted the records that follow the copy
		return nil, errors.Join(err, log.Close())
	}
	return log, nil
}

// verifyPrefix empties the local log unless its last record matches the owner's record at that offset. If this broker
// owned the shard before, its log may contain unacknowledged records at offsets that were later reused.
func (s *Service) verifyPrefix(ctx context.Context, src *source, log *seglog.Log) error {
	if log.Next() == log.Oldest() {
		return nil
	}
	last := log.Next() - 1
	have, _, err := log.Records(last, 1, nil)
	if err != nil {
		return err
	}
	page, err := src.read(ctx, last)
	if err != nil {
		return err
	}
	if len(have) > 0 && len(page.Records) > 0 {
		a, b := &have[0], &page.Records[0]
		if a.Kind == b.Kind && a.Base == b.Base && a.Count == b.Count && a.TimeMicros == b.TimeMicros && bytes.Equal(a.Frame, b.Frame) {
			return nil
		}
	}
	s.Env.Log.Info("local copy of the shard differs from the owner's, restarting the copy", slog.String("from", src.move.From), slog.Uint64("offset", last))
	return log.Reset(page.Oldest)
}

// copyShard copies records until the copy has nearly caught up, fences the owner, and copies the rest and the state.
func (s *Service) copyShard(ctx context.Context, src *source, log *seglog.Log) error {
	for pages := 1; ; pages++ {
		if s.Env.Reserve.Full() {
			return datadir.ErrFull
		}
		page, err := src.read(ctx, log.Next())
		if err != nil {
			return err
		}
		if err := appendPage(log, page); err != nil {
			return err
		}
		if pages%256 == 0 {
			s.Env.Log.Info("shard migration to this broker is in progress", slog.String("from", src.move.From), slog.Uint64("offset", log.Next()), slog.Uint64("of", page.Next))
		}
		if page.Next > log.Next()+maxFenceLag {
			continue
		}
		end, err := src.fence(ctx)
		if err != nil {
			return err
		}
		if log.Next() >= end {
			state, err := src.readState(ctx)
			if err != nil {
				return err
			}
			return errors.Join(log.Sync(), s.Local.InstallState(&src.move.Entry, int(src.move.Shard), log, state))
		}
	}
}

func appendPage(log *seglog.Log, page replica.Page) error {
	if page.Oldest > log.Next() { // the owner has already deleted the records that follow the copy
		return log.Reset(page.Oldest)
	}
	// An earlier release can trim its log to the middle of an offset gap. Restart the copy at the end of that gap.
	if end, inside := seglog.GapEnd(page.Records, log.Next()); inside {
		return log.Reset(end)
	}
	records, err := seglog.RecordsFrom(page.Records, log.Next())
	if err != nil {
		return err
	}
	return log.Append(records)
}
