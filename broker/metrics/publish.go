package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// PublishResult is what a publish came to: PublishOK, PublishRefused, or the
// wire's error code by name.
type PublishResult string

// Results of a publish that are not error codes.
const (
	PublishOK      PublishResult = "ok"
	PublishRefused PublishResult = "refused" // idempotent: gap, expired, unknown producer, reused
)

// publishResults leave out the codes that no publish is answered with: they would be
// series that never move.
var publishResults = []PublishResult{
	PublishOK, PublishRefused,
	"forbidden", "not_found", "invalid_request", "shard_unavailable", "overloaded", "draining", "storage",
	"quorum_timeout", "leadership_lost", "unacknowledged",
}

// ShedReason is which bound a publish did not fit.
type ShedReason string

// Reasons for shedding a publish.
const (
	ShedProcessBytes    ShedReason = "process_bytes"    // budget of the broker
	ShedConnectionBytes ShedReason = "connection_bytes" // budget of one connection
	ShedPartialFrames   ShedReason = "partial_frames"   // budget for frames being received
	ShedShardQueue      ShedReason = "shard_queue"      // queue of one shard
	ShedReaders         ShedReason = "readers"          // onFull Block: no reader made room in time
	ShedStreamFull      ShedReason = "stream_full"      // retention onFull RejectNew: the stream has all that it may have
)

// Publish is updated by the server.
type Publish struct {
	Requests Counters[PublishResult]
	Records  prometheus.Counter
	Bytes    *Total
	Shed     Counters[ShedReason]
	Ack      prometheus.Histogram // seconds
}

func newPublish(b *builder) Publish {
	return Publish{
		Requests: counters(b, "felix_publish_requests_total", "Completed publish requests, including those that request no acknowledgement, by result.", "result", publishResults),
		Records:  b.counter("felix_publish_records_total", "Records published successfully."),
		Bytes:    &Total{Counter: b.counter("felix_publish_bytes_total", "Payload bytes published successfully.")},
		Shed: counters(b, "felix_publish_shed_total", "Publish requests rejected because a capacity limit was reached, by limit.", "reason",
			[]ShedReason{ShedProcessBytes, ShedConnectionBytes, ShedShardQueue, ShedReaders, ShedStreamFull, ShedPartialFrames}),
		Ack: b.seconds("felix_publish_ack_seconds", "Time from receiving the last byte of a publish to its acknowledgement."),
	}
}

// Total is a counter of whole numbers that the broker itself reads too.
type Total struct {
	prometheus.Counter

	total atomic.Uint64
}

// Add counts v more.
func (t *Total) Add(v float64) {
	t.Counter.Add(v)
	t.total.Add(uint64(v))
}

// Total is what has been counted.
func (t *Total) Total() uint64 { return t.total.Load() }
