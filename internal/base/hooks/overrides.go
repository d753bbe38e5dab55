package hooks

import "time"

// Overrides replaces a broker's limits and its host's clock, and adds an observer. A zero field selects the default.
type Overrides struct {
	// WALFileBytes and WALMaxBytes override FileBytes and MaxBytes in wal.Config.
	WALFileBytes, WALMaxBytes int64
	// SnapshotEntries and TrailingBytes override the fields of the same names in quorum.NodeConfig.
	SnapshotEntries uint64
	TrailingBytes   int64
	// LargeSnapshotBytes is the size above which a Raft snapshot requires format version 8.
	LargeSnapshotBytes int
	// RedialCost is what each subscriber adds to the redial spread, whatever its transport and the number of cores.
	RedialCost time.Duration
	// CompactionInterval and CompactionMapBytes override Interval and MapBytes in cleaner.Config.
	CompactionInterval time.Duration
	CompactionMapBytes int64
	// SpreadThreshold overrides the field of the same name in followers.Config.
	SpreadThreshold int
	// FormatVersion replaces the highest format version that the broker supports, as in an earlier release.
	FormatVersion int
	// HostClock replaces time.Now as the host's clock. The broker checks it for jumps, unlike broker.Config.Now.
	HostClock func() time.Time
	// ObserveRaft receives the events of the broker's Raft replicas.
	ObserveRaft RaftObserver
	// ObserveMemory receives the broker's memory budget at the start.
	ObserveMemory func(MemoryBudget)
}

// MemoryBudget is the part of memory.Budget with which a simulation forces evictions.
type MemoryBudget interface {
	Limit() int64
	Resize(limit int64)
	ViewBytes() int64
}
