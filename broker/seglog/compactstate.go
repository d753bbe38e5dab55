package seglog

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
)

// storeSpareState durably stores a second copy of the newest state snapshot. Compacted records lack their producer
// fields, so a replay cannot rebuild that snapshot. If it is already corrupt, the owner must call SaveState again.
// The caller has synced the directory, so a copy that exists is durable.
func (l *Log) storeSpareState() error {
	if l.cfg.SnapshotState == nil || !l.Requires(FeatureCompacted) {
		return nil
	}
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	base := l.stateFrom.Load()
	state, err := readState(l.fs, l.cfg.Dir, base, l.cfg.Incarnation)
	if errors.Is(err, errBadState) || errors.Is(err, fs.ErrNotExist) {
		l.stateFrom.CompareAndSwap(base, 0)
		return errNotSealed
	}
	if err == nil {
		path, spare := filepath.Join(l.cfg.Dir, spareStateName), appendState(nil, base, l.cfg.Incarnation, state)
		if old, _ := vfs.ReadFile(l.fs, path); !bytes.Equal(old, spare) { // an unreadable copy is replaced
			err = vfs.WriteFileAtomic(l.fs, path, spare, filePerm)
		}
	}
	if err != nil {
		return l.wrapNonFatal("copy the state snapshot", err)
	}
	return nil
}

// readStateOrSpare returns the state snapshot at base. If necessary, it repairs that snapshot from the second copy.
func (l *Log) readStateOrSpare(base uint64) ([]byte, error) {
	state, cause := readState(l.fs, l.cfg.Dir, base, l.cfg.Incarnation)
	if cause == nil || !l.Requires(FeatureCompacted) {
		return state, cause
	}
	spare, err := vfs.ReadFile(l.fs, filepath.Join(l.cfg.Dir, spareStateName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if state, err = parseState(spare, base, l.cfg.Incarnation); err != nil {
		return nil, cause
	}
	err = vfs.WriteFileAtomic(l.fs, l.path(base, stateSuffix), spare, filePerm)
	l.log.Warn("state snapshot is unusable, using its second copy", "dir", l.cfg.Dir, "offset", base, "err", errors.Join(cause, err))
	return state, nil
}
