package statelog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// replay rebuilds a state from a snapshot and the log records that follow it.
type replay struct {
	batch   *shardstate.Batch
	next    uint64 // offset of the next state log record to replay
	partial []byte
	pending *entry // the last entry read; not applied yet, because the next entry may cancel it
	redo    func([]seglog.Record) error
	memory  shardstate.Reserver
}

func encodePosition(next uint64) []byte { return binary.BigEndian.AppendUint64(nil, next) }

func (d Dir) startReplay(memory shardstate.Reserver, redo func([]seglog.Record) error) (*replay, error) {
	s, err := d.LoadWithin(memory)
	if err != nil {
		return nil, err
	}
	if len(s.Position) != 8 {
		return nil, fmt.Errorf("%w: the snapshot does not belong to a Durable shard", shardstate.ErrCorrupt)
	}
	return &replay{batch: s.State.Begin(), next: binary.BigEndian.Uint64(s.Position), redo: redo, memory: memory}, nil
}

func (r *replay) add(record seglog.Record) error {
	const flagsAt = wire.OffsetFrameOverhead + 4
	if record.Base < r.next {
		return nil
	}
	if record.Base > r.next || len(record.Frame) <= flagsAt {
		return fmt.Errorf("%w: record %d of the state log is missing", shardstate.ErrCorrupt, r.next)
	}
	r.next++
	flags := record.Frame[flagsAt]
	if flags&flagFirst != 0 { // a new entry starts; drop the fragments of one that a crash interrupted
		r.partial = nil
	}
	r.partial = append(r.partial, record.Frame[flagsAt+1:]...)
	if flags&flagLast == 0 {
		return nil
	}
	e, err := parseEntry(r.partial)
	if err != nil {
		return err
	}
	if len(e.changes) == 0 {
		r.pending = nil
		return nil
	}
	err = r.flush()
	r.pending = e
	return err
}

func (r *replay) flush() error {
	if r.pending == nil {
		return nil
	}
	for _, c := range r.pending.changes {
		r.batch.Load(c)
	}
	if err := r.memory.Reserve(r.batch.Memory()); err != nil {
		return err
	}
	r.batch.SetRevision(r.pending.revision)
	return r.redo(r.pending.records)
}

// Scan reads the state of a closed shard without changing any file. It returns nil if the shard has no state, and the
// last snapshot for a Quorum shard. The journal may be nil. The redo callback receives the shard records found in the
// state log, which the shard's own log may lack after a crash.
func (d Dir) Scan(journal seglog.Journal, redo func([]seglog.Record) error) (*shardstate.State, error) {
	logged, err := seglog.Requires(d.FS, d.Shard, seglog.FeatureState)
	if err != nil {
		return nil, err
	}
	if !logged {
		s, err := d.Load()
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return s.State, err
	}
	r, err := d.startReplay(nil, redo)
	if err != nil {
		return nil, err
	}
	report, err := seglog.Scan(d.FS, d.path(), journal, r.add)
	if err != nil {
		return nil, err
	}
	if len(report.Segments) == 0 {
		return nil, errNoSegments
	}
	if report.Verdict == seglog.VerdictRefused {
		return nil, fmt.Errorf("%w: %s: %v", shardstate.ErrCorrupt, d.path(), report.Problem)
	}
	return r.batch.Finish(), r.flush()
}
