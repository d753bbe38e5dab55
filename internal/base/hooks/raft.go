package hooks

// RaftKind is the type of a RaftEvent. A write is reported after it is durable, and a removal before it begins.
type RaftKind string

// The kinds of event, and the fields that they set.
const (
	Opened      RaftKind = "open"       // the stored state is Term, Vote, Snapshot and a log that ends at Entry
	PreVoted    RaftKind = "pre-vote"   // Vote was granted to a log that ends at Entry
	Voted       RaftKind = "vote"       // like PreVoted
	Elected     RaftKind = "election"   // the replica leads Term with a log that ends at Entry
	Appended    RaftKind = "append"     // the log is durable up to Entry
	Truncating  RaftKind = "truncation" // the entries from Entry.Index onwards may be removed
	Applied     RaftKind = "apply"      // the command Data is committed as Entry
	Installing  RaftKind = "install"    // the leader's Snapshot is about to replace the log
	Snapshotted RaftKind = "snapshot"   // Snapshot is durable
	Discarding  RaftKind = "discard"    // the replica is about to be removed or quarantined
)

// Position identifies a log entry.
type Position struct{ Term, Index uint64 }

// Vote is a server's choice in one term.
type Vote struct {
	Term      uint64
	Candidate string
}

// RaftEvent is a step of one server's replica of a group.
type RaftEvent struct {
	Kind   RaftKind
	Server string
	Group  uint32

	Term     uint64
	Vote     Vote
	Entry    Position
	Snapshot uint64 // index of the snapshot's last entry
	Data     []byte // valid only during the call
}

// RaftObserver receives events. Replicas call it concurrently and may hold locks, so it must neither wait nor call the broker.
type RaftObserver func(RaftEvent)
