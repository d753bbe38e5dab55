package seglog

// Recovery describes the state in which Open found the log and the repairs that it made.
type Recovery struct {
	Oldest, Next uint64
	Segments     int
	Scanned      uint64   // number of records read and verified
	Cut          *Cut     // the torn tail, or nil if there was none
	Journaled    uint64   // number of records restored from the journal
	Removed      []string // names of the deleted leftover files, which contained no records
	// StateFrom is the offset of the restored state snapshot. StateLost reports that retention or compaction removed
	// records that no usable snapshot covers, so the owner's rebuilt state is incomplete.
	StateFrom uint64
	StateLost bool
	// Corruption is the first corruption that Open found. Appends fail. The log is readable up to the
	// corruption, and in any later segments. Next is then the highest offset known to have been written, so
	// that readers receive an error instead of an early end of the log.
	Corruption *CorruptionError
	// ReadOnly is the reason that Append currently fails, or nil. It is Corruption, or wraps ErrDiskFull,
	// ErrReadOnly, ErrNoDescriptors or ErrPoisoned.
	ReadOnly error
}

// Cut describes a torn tail: the bytes that a crash left after the last complete record. Under FsyncAlways,
// they contain no committed data.
type Cut struct {
	Segment uint64 // base offset of the segment with the torn tail
	Pos     int64  // file position of the torn tail
	Offset  uint64 // first missing offset, at which the log continues
	Bytes   int64  // length of the torn tail, up to its last nonzero byte
	Reason  string // why no record could be read at Pos
}

func (l *Log) logRecovery(rec *Recovery) {
	if rec.Cut != nil {
		l.log.Warn("truncated torn tail", "dir", l.cfg.Dir, "segment", segmentName(rec.Cut.Segment),
			"pos", rec.Cut.Pos, "offset", rec.Cut.Offset, "bytes", rec.Cut.Bytes, "reason", rec.Cut.Reason)
	}
	if rec.Journaled > 0 {
		l.log.Info("recovered records from the journal", "dir", l.cfg.Dir, "records", rec.Journaled, "next", l.next.Load())
	}
	if rec.StateLost {
		l.log.Warn("state snapshot is lost, rebuilding state from the retained records only", "dir", l.cfg.Dir, "offset", rec.StateFrom)
	}
	if rec.ReadOnly != nil {
		l.log.Error("log opened read-only", "dir", l.cfg.Dir, "err", rec.ReadOnly)
	}
}
