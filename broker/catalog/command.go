package catalog

import "time"

// Kind names a command in its encoded form.
type Kind string

// Command is one change to a State. Only this package implements it. Applying a command reads no clock, random
// source or configuration, so all brokers reach the same state.
//
// Commands are idempotent. A command whose outcome is unknown can be proposed again, and succeeds if it was
// already applied.
type Command interface {
	kind() Kind
	// apply performs the change, or returns the reason for rejecting it.
	apply(t *transition) error
}

// FoundCluster bootstraps a cluster with one broker. ImportStreams then adds that broker's streams; see
// Founding.
type FoundCluster struct {
	Cluster  string   `json:"cluster"` // a random id
	Settings Settings `json:"settings"`
	Founder  Broker   `json:"founder"`
	// Importing is set if ImportStreams and FinishImport follow.
	Importing bool `json:"importing,omitempty"`
}

// ImportStreams imports one page of the bootstrap broker's streams and tombstones.
type ImportStreams struct {
	Entries []Entry     `json:"entries,omitempty"`
	Graves  []tombstone `json:"graves,omitempty"`
	Floor   uint64      `json:"floor,omitempty"`
}

// FinishImport ends the import of the bootstrap broker's streams.
type FinishImport struct{}

// CreateStream creates a stream. If the stream exists with the same request id, or with the same settings and
// owner, the command succeeds without setting Result.Created.
type CreateStream struct {
	Spec        StreamSpec `json:"spec"`
	Incarnation string     `json:"incarnation"` // from NewIncarnation
	RequestID   string     `json:"request_id,omitempty"`
	Owner       Owner      `json:"owner,omitzero"` // requires version 2 if set
	// Places assigns each shard to a Group or an Owner. It is set only in a cluster.
	Places []ShardPlace `json:"places,omitempty"`
	// Origin is set to restore the stream from a backup. It requires version 5.
	Origin *Origin `json:"origin,omitempty"`
}

// UpdateStream changes a stream's settings.
type UpdateStream struct {
	Name        Name   `json:"name"`
	Incarnation string `json:"incarnation,omitempty"` // empty matches any incarnation
	Change      Change `json:"change"`
	// Places assigns the added shards. It is set only in a cluster.
	Places []ShardPlace `json:"places,omitempty"`
}

// SealStream begins deleting a stream if it matches Incarnation and If. The stream stops accepting publishes,
// and each shard's leader or owner reports its final offset with ReportEnds. The data must not be removed
// until the tombstone is written.
type SealStream struct {
	Name        Name      `json:"name"`
	Incarnation string    `json:"incarnation"`
	If          Condition `json:"if,omitzero"` // requires version 2 if set
}

// ReportEnds records the final offsets of a sealed stream's shards. Once every shard has one, the stream is
// replaced with a tombstone.
type ReportEnds struct {
	Name        Name       `json:"name"`
	Incarnation string     `json:"incarnation"`
	Ends        []ShardEnd `json:"ends"`
}

// DeleteStream deletes a stream in one step. It is for a standalone broker, or for a cluster in which a shard
// will never report its final offset.
type DeleteStream struct {
	Name        Name     `json:"name"`
	Incarnation string   `json:"incarnation,omitempty"` // empty matches any incarnation
	Ends        []uint64 `json:"ends"`                  // the final offset of every shard
}

// ReserveOffsets raises the offset reservations of Memory shards.
type ReserveOffsets struct {
	Marks []Mark `json:"marks"`
}

// Mark is a shard's offset reservation. The owner may assign any offset below UpTo. In a cluster the mark is
// ignored unless Epoch is the shard's current epoch, so that a former owner cannot reserve offsets. Check
// Entry.Reserved for the outcome.
type Mark struct {
	Name        Name   `json:"name"`
	Incarnation string `json:"incarnation"`
	Shard       uint32 `json:"shard"`
	Epoch       uint64 `json:"epoch,omitempty"`
	UpTo        uint64 `json:"up_to"`
}

// RegisterBroker adds a broker, or updates its addresses, zone and version. A new instance of a registered
// node id is rejected unless Replaces names the registered instance.
type RegisterBroker struct {
	Broker   Broker `json:"broker"`
	Replaces string `json:"replaces,omitempty"`
}

// SetDraining starts or stops draining a broker.
type SetDraining struct {
	Node     string `json:"node"`
	Draining bool   `json:"draining"`
}

// RemoveBroker removes a broker from the cluster, and its instance cannot rejoin. It fails with a *HoldsError
// while the broker has assignments.
type RemoveBroker struct {
	Node     string `json:"node"`
	Instance string `json:"instance,omitempty"` // empty matches the registered instance
	// Force abandons the broker's unreplicated shards. It does not apply to group replicas, which must be
	// reassigned first.
	Force bool `json:"force,omitempty"`
}

// SetSettings changes the cluster's settings. Zero fields are left unchanged. The number of groups cannot
// change.
type SetSettings struct {
	Settings Settings `json:"settings"`
}

// SetTargets assigns groups to nodes.
type SetTargets struct {
	Targets []GroupTarget `json:"targets"`
}

// ReportGroup records a group's leader and members, as reported by the leader. A report from an earlier term
// than the last one fails with ErrStale.
type ReportGroup struct {
	ID      uint32   `json:"id"`
	Term    uint64   `json:"term"`
	Leader  string   `json:"leader"` // node id
	Members []Member `json:"members"`
}

// MoveShard identifies the migration of an unreplicated shard. Epoch is the epoch that the proposer observed.
type MoveShard struct {
	Name        Name   `json:"name"`
	Incarnation string `json:"incarnation"`
	Shard       uint32 `json:"shard"`
	Epoch       uint64 `json:"epoch"`
	To          string `json:"to"` // destination node id
}

// BeginMove starts a shard's migration. The current owner serves the shard until the cutover.
type BeginMove struct{ MoveShard }

// FinishMove makes the migration's destination the shard's owner.
type FinishMove struct{ MoveShard }

// CancelMove cancels a migration, leaving the shard with its owner.
type CancelMove struct{ MoveShard }

// Apply applies cmd, which has the given log index and timestamp, and returns the new state. If index is not 0
// and not above Index, the command was already applied and has no effect. A rejected command sets Result.Err
// and changes only Index.
func (s *State) Apply(index uint64, cmd Command, at time.Time) (*State, Result) {
	return s.applyWithLimits(index, cmd, at, s.settings)
}
