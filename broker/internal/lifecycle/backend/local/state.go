package local

import (
	"errors"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
)

// statefulLog combines a Durable shard's record log with the log of its key-value state.
type statefulLog struct {
	spaceCheckedLog
	segments  *seglog.Log
	state     *statelog.Log
	recovered *shardstate.State
	changes   *changeTracker
	detach    func()
}

var _ stream.StateLog = (*statefulLog)(nil)

// stateJournal is the journal of a state log. It reports each append to the write-ahead log as a state write, which can
// be released by syncing the state log alone.
type stateJournal struct{ *attachedJournal }

func (j stateJournal) Append(from, next uint64, data []byte, done func(from, next uint64, err error)) bool {
	taken := j.attachedJournal.Append(from, next, data, done)
	if taken {
		j.NoteState(len(data), 0)
	}
	return taken
}

// stateConfig returns the configuration of a shard's state log. Call detach after the state log is closed.
func (b *Backend) stateConfig(e *catalog.Entry, i int, records *seglog.Log) (_ statelog.Config, detach func(), _ error) {
	logCfg, err := b.cfg.LogConfig(e, i)
	key := stateJournalKey(e, i)
	var journal *attachedJournal
	detach = func() {
		if journal != nil {
			journal.detach()
		}
	}
	open := func(cfg seglog.Config, fresh bool) (l *seglog.Log, err error) {
		if journal, err = b.cfg.Journals.attach(key); err == nil && fresh {
			err = journal.Discard()
		}
		if err == nil {
			cfg.Journal = stateJournal{journal}
			l, _, err = seglog.Open(cfg)
		}
		if err != nil {
			detach()
			return nil, err
		}
		journal.setLog(l)
		return l, nil
	}
	return statelog.Config{
		Dir: statelog.Dir{FS: logCfg.FS, Shard: logCfg.Dir}, Incarnation: logCfg.Incarnation, SegmentBytes: logCfg.SegmentBytes,
		Records: records, Open: open, Log: logCfg.Log, Background: logCfg.Background, Compress: e.Spec.StorageCompression == catalog.CompressionZstd,
	}, detach, err
}

// withState opens the shard's state log and combines it with the record log. If that fails, it closes the record log.
// If copied is not nil, it is the stored state.
func (b *Backend) withState(log spaceCheckedLog, e *catalog.Entry, i int, k *Shard, copied *copiedState, memory *statemem.Account,
	onRecover func(seglog.Record),
) (stream.Log, error) {
	cfg, detach, err := b.stateConfig(e, i, k.Segments)
	cfg.Memory, cfg.Pinner, cfg.OnRecover = memory.ReserveLoad, memory, onRecover
	l := &statefulLog{spaceCheckedLog: log, segments: k.Segments, changes: &k.changes, detach: detach}
	switch {
	case err != nil:
	case copied != nil:
		l.recovered = copied.state
		l.state, err = statelog.Resume(cfg)
	default:
		l.state, l.recovered, err = statelog.Open(cfg)
	}
	if err != nil {
		detach()
		return nil, errors.Join(err, log.Close())
	}
	l.changes.record(l.recovered, nil)
	return l, nil
}

func (l *statefulLog) TakeState() (state *shardstate.State) {
	state, l.recovered = l.recovered, nil
	return state
}

// SaveState stores the idempotent producers that a standby has imported.
func (l *statefulLog) SaveState() error { return l.segments.SaveState() }

func (l *statefulLog) CommitState(state *shardstate.State, changes []shardstate.Change, records []seglog.Record, mark uint64) error {
	if err := l.checkSpace(); err != nil {
		return err
	}
	err := l.state.Commit(state, changes, records, mark)
	l.health.Appended(err)
	if err == nil {
		l.changes.record(state, changes)
	}
	if errors.Is(err, statelog.ErrInDoubt) {
		return errors.Join(stream.ErrOutcomeUnknown, err)
	}
	return err
}

func (l *statefulLog) Append(records []seglog.Record) error {
	if err := l.state.Settle(); err != nil {
		return err
	}
	return l.spaceCheckedLog.Append(records)
}

func (l *statefulLog) Close() error {
	defer l.detach()
	return errors.Join(l.state.Close(), l.spaceCheckedLog.Close())
}
