package metrics

import "time"

// Source provides the broker's state at each scrape. Its methods must not block on subscribers, publishers or disks,
// and must not call yield while holding a lock that a publish needs.
type Source interface {
	// State returns the broker-wide values.
	State() State
	// Streams calls the yield callback for each stream, and stops if the callback returns false.
	Streams(yield func(StreamState) bool)
	// Subscriptions calls the yield callback for each active subscription, and stops if the callback returns false.
	Subscriptions(yield func(SubscriptionState) bool)
}

// changeSource is a Source that knows which streams have changed, so that a scrape need not visit idle ones. Its Streams and
// Subscriptions methods yield only what ChangedStreams does not cover.
type changeSource interface {
	// ChangedStreams calls update for at least the streams whose state or subscriptions differ from its last call. state is
	// nil if the stream was deleted.
	ChangedStreams(update func(name string, state *StreamState, subscriptions []SubscriptionState))
}

// State contains the broker-wide values of a scrape.
type State struct {
	Ready             bool
	Connections       int
	StreamsOpen       int   // number of open QUIC streams, in either direction
	IngressBytes      int64 // bytes of admitted publishes that are still in flight
	Egress            EgressTotals
	Views             ViewState
	WAL               WALState
	CertificateExpiry time.Time // expiry of the client-facing certificate, or zero if unknown
	// PeerCertificateExpiry is the first expiry of the peer certificate and its issuers. It is zero outside a cluster.
	PeerCertificateExpiry time.Time

	ClockOffset  time.Duration // the host's clock minus the broker's time
	ClockProblem string        // "skewed", "jumped", "disputed" or empty
	// ClockDowntime is the apparent downtime for which expiry is delayed, or 0 if there is none.
	ClockDowntime time.Duration
}

// EgressTotals are the egress engine's counters since the broker started.
type EgressTotals struct{ Bytes, Records, Writes, Wakeups uint64 }

// ViewState describes the views that serve subscriptions to the latest record of each key.
type ViewState struct {
	Bytes         int64
	Fills, Misses uint64
}

// WALState is the state of the write-ahead log. Its counters restart at zero when the broker starts.
type WALState struct {
	Bytes            int64
	Commits, Appends uint64
	Poisoned         bool // a write failed; appends are rejected until the broker restarts
}

// StreamState contains the totals of a stream's shards.
type StreamState struct {
	Stream         string // the stream's full name, as tenant/namespace/stream
	LogBytes       int64
	TailBytes      int64     // bytes of recent records cached in memory (the tail rings)
	Records        uint64    // records committed since the broker started
	DroppedRecords uint64    // records dropped for lagging subscriptions since the broker started
	KeylessRecords uint64    // records committed without a key since the broker started
	Problems       []Problem // one entry for each affected shard

	ExpandedBytes    int64 // LogBytes without compression
	UncompactedBytes int64 // part of LogBytes that compaction has not reached; 0 if compaction is disabled
}

// Problem identifies why a shard cannot serve normally.
type Problem string

// Values of Problem.
const (
	ProblemUnavailable Problem = "unavailable" // the shard could not be opened
	ProblemDamaged     Problem = "damaged"     // acknowledged records cannot be read
	ProblemPoisoned    Problem = "poisoned"    // a write failed; appends are rejected until the log is reopened
	ProblemFull        Problem = "disk_full"   // the last append failed because the disk is full
	ProblemReadOnly    Problem = "read_only"   // the last append failed because the file system is read-only
	ProblemWrite       Problem = "write"       // the last append failed for another reason
	ProblemDatabase    Problem = "database"    // the stream's PostgreSQL database is unusable
	ProblemMemory      Problem = "memory"      // the shard's state does not fit in memory and is not loaded
)

// Problems returns the values of the problem label.
func Problems() []Problem {
	return []Problem{ProblemUnavailable, ProblemDamaged, ProblemPoisoned, ProblemFull, ProblemReadOnly, ProblemWrite, ProblemDatabase, ProblemMemory}
}

// SubscriptionState is the state of one active subscription.
type SubscriptionState struct {
	ID         uint64
	Stream     string // the stream's full name, as tenant/namespace/stream
	State      string // one of the values that SubscriptionStates returns
	LagRecords uint64
	Follower   bool // this broker serves the subscription as a follower
}

// SubscriptionStates returns the values of the state label.
func SubscriptionStates() []string {
	return []string{"live", "behind", "waiting", "blocked", StatePolling}
}

// StatePolling is the state of a Kafka consumer or a consumer group member, which has no ID or lag of its own.
const StatePolling = "polling"
