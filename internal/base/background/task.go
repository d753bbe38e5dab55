package background

import "time"

// Task is a kind of background work. The values appear in metrics and in the admin API.
type Task string

// The tasks, which docs/operations/alerts.md describes.
const (
	RaftSnapshot      Task = "raft_snapshot"
	SnapshotInstall   Task = "snapshot_install"
	CommitIndex       Task = "commit_index"
	WALTruncation     Task = "wal_truncation"
	StateCheckpoint   Task = "state_checkpoint"
	Retention         Task = "retention"
	Compaction        Task = "compaction"
	KeyIndex          Task = "key_index"
	CatalogCompaction Task = "catalog_compaction"
	ShardRepair       Task = "shard_repair"
	ShardCleanup      Task = "shard_cleanup"
	Placement         Task = "placement"
	ClockFile         Task = "clock_file"
	KafkaMembers      Task = "kafka_members"
	KafkaOffsetExpiry Task = "kafka_offset_expiry"
	FileReload        Task = "file_reload"
)

// Tasks returns all tasks.
func Tasks() []Task {
	return []Task{
		RaftSnapshot, SnapshotInstall, CommitIndex, WALTruncation, StateCheckpoint, Retention, Compaction, KeyIndex, CatalogCompaction,
		ShardRepair, ShardCleanup, Placement, ClockFile, KafkaMembers, KafkaOffsetExpiry, FileReload,
	}
}

// staleAfter returns how long a failure is listed without another attempt. Work that is no longer needed is not retried,
// so it never reports a success.
func (t Task) staleAfter() time.Duration {
	if t == KafkaOffsetExpiry { // runs hourly
		return 90 * time.Minute
	}
	return 15 * time.Minute
}
