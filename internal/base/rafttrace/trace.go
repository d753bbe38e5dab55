package rafttrace

// Kind is the type of an Event. A write is reported after it is durable, and a removal before it begins.
type Kind string

// The kinds of event, and the fields that they set.
const (
	Opened      Kind = "open"       // the stored state is Term, Vote, Snapshot and a log that ends at Entry
	PreVoted    Kind = "pre-vote"   // Vote was granted to a log that ends at Entry
	Voted       Kind = "vote"       // like PreVoted
	Elected     Kind = "election"   // the replica leads Term with a log that ends at Entry
	Appended    Kind = "append"     // the log is durable up to Entry
	Truncating  Kind = "truncation" // the entries from Entry.Index onwards may be removed
	Applied     Kind = "apply"      // the command Data is committed as Entry
	Installing  Kind = "install"    // the leader's Snapshot is about to replace the log
	Snapshotted Kind = "snapshot"   // Snapshot is durable
	Discarding  Kind = "discard"    // the replica is about to be removed or quarantined
)

// Position identifies a log entry.
type Position struct{ Term, Index uint64 }

// Vote is a server's choice in one term.
type Vote struct {
	Term      uint64
	Candidate string
}

// Event is a step of one server's replica of a group.
type Event struct {
	Kind   Kind
	Server string
	Group  uint32

	Term     uint64
	Vote     Vote
	Entry    Position
	Snapshot uint64 // index of the snapshot's last entry
	Data     []byte // valid only during the call
}

// Observer receives events.
type Observer func(Event)
