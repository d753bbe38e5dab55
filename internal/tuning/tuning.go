package tuning

import "time"

// Overrides replaces a broker's limits and its host's clock. Zero values are the defaults.
type Overrides struct {
	// WALFileBytes and WALMaxBytes override FileBytes and MaxBytes in wal.Config.
	WALFileBytes, WALMaxBytes int64
	// SnapshotEntries and TrailingBytes override the fields of the same names in quorum.NodeConfig.
	SnapshotEntries uint64
	TrailingBytes   int64
	// HostClock replaces time.Now as the host's clock. Unlike broker.Config.Now, it is checked for jumps.
	HostClock func() time.Time
}
