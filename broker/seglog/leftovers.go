package seglog

import (
	"path/filepath"
)

// removeLeftovers removes temporary files and the indexes and snapshots of missing segments. They contain no
// records, so an error does not fail Open.
func (l *Log) removeLeftovers(ls *dirListing, rec *Recovery) {
	l.keys.used.Store(len(ls.keyRuns) > 0) // an existing key index is maintained even before the next query
	known := make(map[uint64]bool, len(ls.segments))
	for _, base := range ls.segments {
		known[base] = true
	}
	var names []string
	for _, base := range ls.indexes {
		if !known[base] {
			names = append(names, filepath.Base(l.path(base, indexSuffix)))
		}
	}
	for _, base := range ls.states {
		if !known[base] {
			names = append(names, filepath.Base(l.path(base, stateSuffix)))
		}
	}
	names = append(names, ls.temps...)
	for _, name := range names {
		if err := l.fs.Remove(filepath.Join(l.cfg.Dir, name)); err != nil {
			l.log.Debug("failed to remove leftover file", "dir", l.cfg.Dir, "name", name, "err", err)
			continue
		}
		rec.Removed = append(rec.Removed, name)
	}
}
