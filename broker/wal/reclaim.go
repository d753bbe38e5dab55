package wal

// State writes supersede each other, so a small checkpoint replaces any number of them. While they
// dominate the log, it uses small files and reclaims them long before it reaches MaxBytes.
const (
	// smallFiles is the number of small files in FileBytes. Beyond that many files, new ones have
	// the full size, which limits open descriptors.
	smallFiles = 16
	// retainedFiles is the number of small files that stay available to lagging followers.
	retainedFiles = 2
	// ownersPerFile is the number of checkpoints that are worth one small file of disk space.
	ownersPerFile = 8
	// writeOverhead approximates the framing of a write that has a batch to itself.
	writeOverhead = 128
)

// NoteState reports that written bytes of the owner's recent appends were state writes, and that
// its next checkpoint costs about as much as writing checkpointBytes.
func (s *ownerBase) NoteState(written int, checkpointBytes int64) {
	s.checkpointBytes.Store(checkpointBytes)
	if written > 0 {
		s.l.stateBytes.Add(int64(written) + writeOverhead)
	}
}

// mostlyStateLocked reports whether state writes fill three quarters of the active file.
func (l *Log) mostlyStateLocked() bool { return 4*l.stateBytes.Load() >= 3*l.plannedEnd }

func (l *Log) rollDueLocked() bool {
	return l.plannedEnd >= l.cfg.FileBytes ||
		l.plannedEnd >= l.cfg.FileBytes/smallFiles && len(l.files) < smallFiles && l.mostlyStateLocked()
}

// reclaimable returns the argument of Config.Reclaim, or nil. The more it costs to release the
// oldest file, the further the log must have grown beyond it.
func (l *Log) reclaimable() map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.reclaiming || l.cfg.Reclaim == nil || l.failure != nil || len(l.files) < 2 {
		return nil
	}
	oldest, small := l.files[0], l.cfg.FileBytes/smallFiles
	excess := -retainedFiles * small
	for _, f := range l.files[1:] {
		excess += f.end.Load()
	}
	pins := make(map[string]uint64)
	for o, upTo := range oldest.pins {
		if s := o.base(); o.pins(upTo) {
			if excess -= max(small/ownersPerFile, 2*s.checkpointBytes.Load()); excess < 0 {
				return nil
			}
			pins[s.key] = upTo
		}
	}
	return pins
}
