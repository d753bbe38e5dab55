package tuning

// Storage overrides a broker's limits. Zero values are the defaults.
type Storage struct {
	// WALFileBytes and WALMaxBytes are FileBytes and MaxBytes of wal.Config.
	WALFileBytes, WALMaxBytes int64
	// SnapshotEntries and TrailingBytes are those of quorum.NodeConfig.
	SnapshotEntries uint64
	TrailingBytes   int64
}
