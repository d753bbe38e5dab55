package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// PublishResult is the result of a publish: PublishOK, PublishRefused or the name of a wire error code.
type PublishResult string

// Results of a publish that are not error codes.
const (
	PublishOK      PublishResult = "ok"
	PublishRefused PublishResult = "refused" // an idempotent batch failed its producer or sequence check
)

// publishResults omits the error codes that a publish never returns, whose series would always be zero.
var publishResults = []PublishResult{
	PublishOK, PublishRefused,
	"forbidden", "not_found", "invalid_request", "shard_unavailable", "overloaded", "draining", "storage",
	"quorum_timeout", "leadership_lost", "unacknowledged",
}

// ShedReason identifies the limit that caused a publish to be rejected.
type ShedReason string

// Reasons for shedding a publish.
const (
	ShedProcessBytes    ShedReason = "process_bytes"    // the broker's byte budget
	ShedConnectionBytes ShedReason = "connection_bytes" // the connection's byte budget
	ShedPartialFrames   ShedReason = "partial_frames"   // the byte budget for partially received frames
	ShedShardQueue      ShedReason = "shard_queue"      // the shard's queue limit
	ShedReaders         ShedReason = "readers"          // a subscriber with onFull Block did not catch up in time
	ShedStreamFull      ShedReason = "stream_full"      // the retention limit of a stream with onFull RejectNew
)

// Publish contains the metrics of publish requests. Packages service and native update them.
type Publish struct {
	Requests Counters[PublishResult]
	Records  prometheus.Counter
	Bytes    *Total
	Shed     Counters[ShedReason]
	Ack      prometheus.Histogram // time from receiving a publish to acknowledging it, in seconds

	Duplicates prometheus.Counter
}

func newPublish(b *builder) Publish {
	return Publish{
		Requests: newCounters(b, "felix_publish_requests_total", "Completed publish requests, including those that request no acknowledgement, by result.", "result", publishResults),
		Records:  b.counter("felix_publish_records_total", "Records published successfully."),
		Bytes:    &Total{Counter: b.counter("felix_publish_bytes_total", "Payload bytes published successfully.")},
		Shed: newCounters(b, "felix_publish_shed_total", "Publish requests rejected because a capacity limit was reached, by limit.", "reason",
			[]ShedReason{ShedProcessBytes, ShedConnectionBytes, ShedShardQueue, ShedReaders, ShedStreamFull, ShedPartialFrames}),
		Ack: b.latencyHistogram("felix_publish_ack_seconds", "Time from receiving the last byte of a publish to its acknowledgement."),

		Duplicates: b.counter("felix_publish_duplicates_total", "Records that were acknowledged but not stored, because their shard knew their message ID."),
	}
}

// Total is an integer counter whose value the broker can also read.
type Total struct {
	prometheus.Counter

	total atomic.Uint64
}

// Add increases the counter by v. Use it instead of Inc, which the Total method does not count.
func (t *Total) Add(v float64) {
	t.Counter.Add(v)
	t.total.Add(uint64(v))
}

// Total returns the sum of the values passed to Add.
func (t *Total) Total() uint64 { return t.total.Load() }
