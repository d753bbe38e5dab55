package seglog

import "sync/atomic"

// compactionState is the part of a Log that belongs to key compaction.
type compactionState struct {
	marks atomic.Pointer[CompactionMarks] // stored under trimMu, once they are durable
	// marksInDoubt is set if a failed write may have stored marks that lie beyond the log's end.
	marksInDoubt atomic.Bool
	copyEnd      uint64 // end of the records that AcceptCopy announced; guarded by appendMu
}
