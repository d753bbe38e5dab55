package admin

// ShardCompaction is the progress of compaction on the broker that serves a shard.
type ShardCompaction struct {
	// Activity of the cleaner.
	// One of idle, running, paused, stalled.
	State string `json:"state"`
	// Why the cleaner is paused, or the error of its last attempt.
	Detail string `json:"detail,omitempty"`
	// Offset below which superseded records are due for removal.
	TargetOffset uint64 `json:"target_offset"`
	// Offset below which they have been removed.
	CleanedOffset uint64 `json:"cleaned_offset"`
	// Stored size of the records from the cleaned offset on.
	PendingBytes int64 `json:"pending_bytes"`
	// Stored size that counts toward a DropOldest size limit.
	CountedBytes int64 `json:"counted_bytes,omitempty"`
	// Bytes freed since the broker opened the shard.
	RemovedBytes int64 `json:"removed_bytes"`
}
