package statelog

import (
	"cmp"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/shardstate"
)

// Resume is like Open, but does not load the state. The caller must already have it in memory, because this process
// stored it with Install and Amend.
func Resume(cfg Config) (_ *Log, err error) {
	cfg.SegmentBytes = min(cmp.Or(cfg.SegmentBytes, maxSegmentBytes), maxSegmentBytes)
	l := &Log{cfg: cfg}
	if !cfg.Records.Requires(seglog.FeatureState) {
		return l, nil
	}
	if l.log, err = l.openSegments(false); err != nil {
		return nil, err
	}
	l.bytesSinceSnapshot = l.log.Stats().Bytes
	return l, nil
}

// Amend durably stores changes to the state of a shard that is being copied. There must be at least one change. Unlike
// Commit, it never starts a snapshot, so the duration of Close does not depend on the size of the state.
func (l *Log) Amend(revision uint64, changes []shardstate.Change) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.ensureCreated(); err != nil {
		return err
	}
	return l.write(&entry{revision: revision, changes: changes})
}
