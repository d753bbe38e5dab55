package statelog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/shardstate"
)

const maxSegmentBytes = 2 << 20

// Config configures a Log.
type Config struct {
	Dir
	Incarnation [16]byte
	// Records is the shard's open log.
	Records *seglog.Log
	// Compress makes Open compress the records that it restores to Records.
	Compress bool
	// Open opens the state log, and may attach a journal. If fresh is set, it must discard the journal's contents.
	Open func(cfg seglog.Config, fresh bool) (*seglog.Log, error)
	// SegmentBytes is the segment size, and the minimum bytes logged between snapshots. The default and maximum is 2
	// MiB.
	SegmentBytes int64
	// Memory, if set, can make Open fail because the state does not fit in memory. The stored state is then unchanged.
	Memory shardstate.Reserver
	// Pinner, if set, accounts for the state that a snapshot is writing.
	Pinner shardstate.Pinner
	// OnRecover, if set, receives each record that Open restores to Records.
	OnRecover func(seglog.Record)
	Log       *slog.Logger
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker
}

// Open recovers a shard's state, and restores the records that the shard's log lost in a crash. For a shard without
// state it does no I/O: the first Commit creates the files.
func Open(cfg Config) (*Log, *shardstate.State, error) {
	cfg.SegmentBytes = min(cmp.Or(cfg.SegmentBytes, maxSegmentBytes), maxSegmentBytes)
	l := &Log{cfg: cfg}
	if !cfg.Records.Requires(seglog.FeatureState) {
		return l, nil, nil
	}
	state, err := l.recover()
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("recover the state in %s: %w", cfg.path(), err), l.Close())
	}
	return l, state, nil
}

func (l *Log) recover() (*shardstate.State, error) {
	r, err := l.cfg.startReplay(l.cfg.Memory, l.redo)
	if err != nil {
		return nil, err
	}
	if extent, err := seglog.Survey(l.cfg.FS, l.cfg.path()); err != nil {
		return nil, err
	} else if extent.Segments == 0 {
		return nil, errNoSegments
	}
	// Sync the directories, because the previous process may have died before the feature marker or snapshot was
	// durable.
	if err := errors.Join(l.cfg.FS.SyncDir(l.cfg.Shard), l.cfg.FS.SyncDir(l.cfg.path())); err != nil && !vfs.IsReadOnly(err) {
		return nil, err
	}
	if l.log, err = l.openSegments(false); err != nil {
		return nil, err
	}
	// Sync the state log before replaying it, so that no record is restored from an entry that a crash could still
	// lose.
	if err := l.log.Sync(); err != nil && !errors.Is(err, seglog.ErrReadOnly) {
		return nil, err
	}
	for r.next != l.log.Next() {
		records, page, err := l.log.Records(r.next, fragmentBytes, nil)
		if len(records) == 0 {
			return nil, fmt.Errorf("record %d of the state log: %w", r.next, cmp.Or(err, shardstate.ErrCorrupt))
		}
		l.bytesSinceSnapshot += int64(len(page))
		for _, record := range records {
			if err := r.add(record); err != nil {
				return nil, err
			}
		}
	}
	return r.batch.Finish(), r.flush()
}

var errNoSegments = fmt.Errorf("%w: the state log is missing", shardstate.ErrCorrupt)

func (l *Log) redo(records []seglog.Record) error {
	if _, corrupt := errors.AsType[*seglog.CorruptionError](l.cfg.Records.Err()); corrupt {
		return nil // a corrupt shard log is read-only, so the records cannot be restored
	}
	records, err := seglog.RecordsFrom(records, l.cfg.Records.Next())
	if err != nil {
		return err
	}
	for i := 0; i < len(records) && l.cfg.Compress; i++ {
		records[i] = records[i].Compress()
	}
	if err := l.cfg.Records.AppendLogged(records); err != nil || l.cfg.OnRecover == nil {
		return err
	}
	for _, r := range records {
		l.cfg.OnRecover(r)
	}
	return nil
}

func (l *Log) openSegments(fresh bool) (*seglog.Log, error) {
	flushed := make(chan struct{}, 1)
	l.flushed = flushed
	return l.cfg.Open(seglog.Config{
		FS: l.cfg.FS, Dir: l.cfg.path(), Incarnation: l.cfg.Incarnation, SegmentBytes: l.cfg.SegmentBytes, Prefill: true,
		Log: l.cfg.Log, Background: l.cfg.Background,
		DirDurable: fresh,
		Committed: func(uint64, error) {
			sleep.Wake(flushed)
		},
	}, fresh)
}

// ensureCreated creates the state files, and then the marker for seglog.FeatureState, before the first commit. A retry
// after a failed marker write does not recreate the files, because the marker may exist despite the error.
func (l *Log) ensureCreated() (err error) {
	if l.log == nil {
		if l.log, err = l.reset(nil); vfs.IsFull(err) {
			return fmt.Errorf("%w: %w", seglog.ErrDiskFull, err)
		} else if err != nil {
			return err
		}
	}
	return l.cfg.Records.Require(seglog.FeatureState)
}

// reset replaces the files with a snapshot of state and an empty log.
func (l *Log) reset(state *shardstate.State) (*seglog.Log, error) {
	if err := l.cfg.Remove(); err != nil {
		return nil, err
	}
	if err := l.createDir(); err != nil {
		return nil, err
	}
	// Creating the first segment syncs the directory, and with it the snapshot's name.
	if err := l.cfg.replaceSnapshot(shardstate.Snapshot{State: state, Position: encodePosition(0)}); err != nil {
		return nil, err
	}
	log, err := l.openSegments(true)
	if err != nil {
		return nil, err
	}
	if err := log.Sync(); err != nil { // Sync reports a failure to create the first segment
		return nil, errors.Join(err, log.Close())
	}
	return log, nil
}

// createDir durably creates the state directory. The shard's log syncs the path to its own directory before it creates
// a segment.
func (l *Log) createDir() error {
	if l.cfg.Records.Stats().Segments == 0 {
		return vfs.MkdirAllSync(l.cfg.FS, l.cfg.path(), dirPerm)
	}
	if err := l.cfg.FS.MkdirAll(l.cfg.path(), dirPerm); err != nil {
		return err
	}
	return l.cfg.FS.SyncDir(l.cfg.Shard)
}

// Install replaces the state of a shard that is being copied to this broker. After an error or a
// crash it must be repeated.
func Install(cfg Config, state *shardstate.State) (err error) {
	if state.Revision() == 0 && !cfg.Records.Requires(seglog.FeatureState) {
		return nil
	}
	l := &Log{cfg: cfg}
	if l.log, err = l.reset(state); err != nil {
		return err
	}
	return errors.Join(l.ensureCreated(), l.Close())
}
