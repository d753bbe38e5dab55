package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"felix.dev/felix/broker/vfs"
)

// ErrUnrelatedFiles reports that Remove deleted the log but had to leave its directory.
var ErrUnrelatedFiles = errors.New("unrelated files")

// Clear durably deletes the files that Log.Reset deletes, from a log that is not open and may be corrupt.
func Clear(fsys vfs.FS, dir string) error {
	return (&Log{fs: fsys, cfg: Config{Dir: dir}}).deleteFiles()
}

// Remove durably deletes the files and the directory of a log that is not open. If the directory contains
// unrelated files, Remove leaves them and returns ErrUnrelatedFiles. It can be repeated after an interruption,
// and succeeds if the log does not exist.
func Remove(fsys vfs.FS, dir string) error {
	ls, err := listDir(fsys, dir)
	if err != nil {
		return err
	}
	// Delete the marks, indexes and snapshots first. Open treats them as evidence that segments existed, so a partly
	// removed log would otherwise look corrupt.
	steps := [][]string{append(ls.auxiliaryFiles(), ls.temps...)}
	if ls.hasStagedCopy {
		steps[0] = append(steps[0], StagedCopyName)
	}
	// Delete the segments newest first, each durably before the next. A partly removed log may be reopened and
	// refilled from another replica, so it must not end at the same offset as the complete log.
	for _, base := range slices.Backward(ls.segments) {
		steps = append(steps, []string{segmentName(base)})
	}
	if ls.hasCompaction { // the compaction marks must outlast the records that they describe
		steps = append(steps, []string{compactionName})
	}
	for f, required := range ls.features {
		if required {
			steps = append(steps, []string{segmentName(Feature(f).base())})
		}
	}
	for _, names := range steps {
		for _, name := range names {
			if err := fsys.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("seglog: remove %s: %w", dir, err)
			}
		}
		if len(names) > 0 {
			if err := fsys.SyncDir(dir); err != nil {
				return fmt.Errorf("seglog: remove %s: %w", dir, err)
			}
		}
	}
	if len(ls.other) > 0 {
		return fmt.Errorf("seglog: remove %s: the directory contains %d %w, such as %s", dir, len(ls.other), ErrUnrelatedFiles, ls.other[0])
	}
	if err := fsys.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("seglog: remove %s: %w", dir, err)
	}
	// Sync even if the directory was already missing, because an earlier attempt may have failed before this step.
	if err := fsys.SyncDir(filepath.Dir(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("seglog: remove %s: %w", dir, err)
	}
	return nil
}
