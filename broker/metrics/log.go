package metrics

import "github.com/prometheus/client_golang/prometheus"

// LogErrorKind classifies a shard log error.
type LogErrorKind string

// Kinds of log errors.
const (
	LogFull       LogErrorKind = "disk_full"  // an append failed because the disk is full
	LogReadOnly   LogErrorKind = "read_only"  // an append failed because the file system is read-only
	LogWrite      LogErrorKind = "write"      // an append failed for another reason and wrote nothing
	LogPoisoned   LogErrorKind = "poisoned"   // a write or sync failed; appends are rejected until the log is reopened
	LogCorruption LogErrorKind = "corruption" // a read or recovery found corrupt data
	LogRead       LogErrorKind = "read"       // a read failed with an I/O error
)

// Log contains the metrics of shard logs and the write-ahead log.
type Log struct {
	Appends prometheus.Counter
	Sync    prometheus.Histogram // latency of segment syncs, in seconds
	WALSync prometheus.Histogram // latency of write-ahead log syncs, in seconds
	Errors  Counters[LogErrorKind]
	Trimmed prometheus.Counter
	// Evictions counts the trims of compacted logs by size.
	Evictions prometheus.Counter
}

func newLog(b *builder) Log {
	return Log{
		Appends: b.counter("felix_log_appends_total", "Appends to shard logs. One append can contain several publishes."),
		Sync:    b.latencyHistogram("felix_log_sync_seconds", "Latency of segment data syncs. Idle logs do not sync."),
		WALSync: b.latencyHistogram("felix_wal_sync_seconds", "Latency of write-ahead log data syncs. An idle log does not sync."),
		Errors: newCounters(b, "felix_log_errors_total", "Shard log errors, by kind.", "kind",
			[]LogErrorKind{LogFull, LogReadOnly, LogWrite, LogPoisoned, LogCorruption, LogRead}),
		Trimmed:   b.counter("felix_log_segments_trimmed_total", "Segments removed by retention."),
		Evictions: b.counter("felix_compaction_evictions_total", "Times that a size limit removed records from a compacted stream."),
	}
}
