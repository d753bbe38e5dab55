package local

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
)

// Source is a data directory that has the files of lost shards.
type Source struct {
	logs *Backend // opens the directory's logs
	wal  *wal.Log // nil for the broker's own directory
}

// Contents describes the files of a lost shard.
type Contents struct {
	// Next is the offset that the next record gets.
	Next uint64
	// NewestMicros is the append time of the last record, or 0 if the shard never had one.
	NewestMicros int64
	Role         stream.Role
}

// OpenSource opens the data directory of an earlier instance, or this broker's own. The caller must close the result.
func (b *Backend) OpenSource(dir string) (*Source, error) {
	if dir == b.cfg.DataDir {
		return &Source{logs: b}, nil
	}
	walDir := filepath.Join(dir, datadir.WALDir)
	if _, err := b.cfg.FS.Stat(walDir); err != nil { // wal.Open would create an empty log
		return nil, fmt.Errorf("%w; the write-ahead log can have the last acknowledged records: put it back, "+
			"or create an empty directory there to continue without them", err)
	}
	w, _, err := wal.Open(wal.Config{FS: b.cfg.FS, Dir: walDir, CacheBytes: -1, Log: b.cfg.Log, Background: b.cfg.Background})
	if _, corrupt := errors.AsType[*wal.CorruptionError](err); corrupt {
		err = fmt.Errorf("%w; to continue without the last acknowledged records, move the files of %s elsewhere", err, walDir)
	}
	if err != nil {
		return nil, err
	}
	env, cfg := *b.cfg.Env, b.cfg
	env.DataDir = dir
	cfg.Env, cfg.Journals = &env, NewJournals(w, env.Volume, dir, env.Log, env.Background)
	return &Source{logs: New(cfg), wal: w}, nil
}

// Close closes the directory's write-ahead log.
func (s *Source) Close() error {
	if s.wal == nil {
		return nil
	}
	defer s.logs.cfg.Background.Forget(filepath.Join(s.logs.cfg.DataDir, datadir.WALDir))
	return s.wal.Close()
}

// lockLost locks the directory of a shard that this instance does not own yet. The caller must unlock dirMu.
func (b *Backend) lockLost(e *catalog.Entry, shard int) (*slot, error) {
	s, sl := b.slot(backend.Key(e, shard))
	if sl == nil {
		return nil, fmt.Errorf("incarnation %s: %w", e.Incarnation, catalog.ErrNotFound)
	}
	sl.dirMu.Lock()
	if _, owned := b.assignment(s.view.Load().entry, shard); owned || b.stream(e.Incarnation) != s {
		sl.dirMu.Unlock()
		return nil, fmt.Errorf("the shard is no longer lost: %w", catalog.ErrStale)
	}
	return sl, nil
}

// FlushLost recovers a lost shard as a restart would, without serving it. If approve accepts its contents, FlushLost
// seals the epochs that ended without it. Afterwards the shard's own files have all of its records and state, so they
// no longer depend on the write-ahead log of src.
func (b *Backend) FlushLost(ctx context.Context, src *Source, e *catalog.Entry, shard int, approve func(Contents) error) (err error) {
	sl, err := b.lockLost(e, shard)
	if err != nil {
		return err
	}
	defer sl.dirMu.Unlock()
	// The shard may have to stay in the quarantine, so apply no retention and leave its markers alone.
	unassigned := *e
	unassigned.Places, unassigned.Spec.Retention = nil, catalog.Retention{}
	k, err := src.logs.openShard(&unassigned, shard, &slot{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, k.Release(ctx, stream.EndShutdown)) }()
	if err := k.Segments.Checkpoint(); err != nil { // fails if the log's end is corrupt
		return err
	}
	if err := approve(Contents{Next: k.Mark(), NewestMicros: k.Segments.Stats().NewestMicros, Role: k.Role()}); err != nil {
		return err
	}
	if e.Mirror.Standby || k.SealedEpoch() >= e.Epochs.Ended { // a standby adopts its source's seal when it is served
		return nil
	}
	return k.AdoptSeal(ctx, e.Epochs.Ended, k.Mark())
}

// AdoptLost moves the files that FlushLost has prepared into this broker's data directory. It first marks them with
// origin, so that they are recognized if the broker stops before the catalog assigns the shard to it.
func (b *Backend) AdoptLost(src *Source, e *catalog.Entry, shard int, origin string) error {
	sl, err := b.lockLost(e, shard)
	if err != nil {
		return err
	}
	defer sl.dirMu.Unlock()
	volume := b.cfg.Volume
	from, to := datadir.ShardDir(src.logs.cfg.DataDir, e, shard), datadir.ShardDir(b.cfg.DataDir, e, shard)
	if from == to { // an earlier attempt may have stopped before its rename was durable
		return volume.SyncDir(filepath.Dir(to))
	}
	err = b.cfg.Reserve.Do(func() error {
		if err := datadir.MarkReturning(volume, from, b.cfg.Node, origin); err != nil {
			return err
		}
		if err := vfs.MkdirAllSync(volume, filepath.Dir(to), 0o750); err != nil {
			return err
		}
		return volume.Rename(from, to)
	})
	if errors.Is(err, syscall.EXDEV) {
		return fmt.Errorf("%w; copy the directory to the data directory's file system instead of mounting or linking it", err)
	}
	if err != nil {
		return err
	}
	if err := volume.SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	return errors.Join(volume.SyncDir(filepath.Dir(from)), src.logs.inventory(e, shard).Forget())
}
