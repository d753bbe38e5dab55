package problem

import (
	"cmp"
	"slices"
	"time"
)

// Facts is what one broker has observed about itself, and what the other brokers last reported to it.
type Facts struct {
	Now      time.Time
	Platform Platform
	Self     string   // node id of the observing broker
	Brokers  []Broker // includes the observing broker
	Groups   []Group
	Replicas int // the configured replication factor; 0 if there is none
	Moves    []Move
	Diverged []Divergence
	Lost     Streams // streams with a Durable shard whose volume has left the cluster
	// NoLeader is the observing broker's reason for knowing no metadata leader, or "" if it knows one.
	NoLeader string
}

// EnsureRunning marks a broker as up and returns it. It adds a broker that is missing, as the observing broker is until
// it has a catalog that lists it.
func (f *Facts) EnsureRunning(node string) *Broker {
	at := slices.IndexFunc(f.Brokers, func(b Broker) bool { return b.Node == node })
	if at < 0 {
		at = len(f.Brokers)
		because := cmp.Or(f.NoLeader, "it has not joined the cluster yet")
		f.Brokers = append(f.Brokers, Broker{Node: node, Because: []string{because}})
	}
	f.Brokers[at].Up = true
	return &f.Brokers[at]
}

// Broker is the state of one broker.
type Broker struct {
	Node    string
	Up      bool      // whether the observing broker reaches it
	Trouble string    // why it is not up
	Heard   time.Time // time of its last report; zero if there was none
	Because []string  // why it is not in sync

	Draining     bool
	Drained      bool
	DrainBlocked []string
	Repair       Repair

	Shards int     // number of unreplicated shards that it owns
	Owned  Streams // the streams of those shards; empty if they are unknown

	Process Process
}

// Repair is the progress of rebuilding a broker's replicas on other brokers.
type Repair struct {
	Starts    time.Time // when a repair that is waiting starts
	Running   bool
	Done      bool
	IsBlocked bool
	Off       bool   // whether the configuration turns repair off
	Blocked   string // why the repair cannot proceed, now or when it starts
}

// Streams is a set of streams, of which only some are named.
type Streams struct {
	Count int
	Named []string // full names
}

// Group is the state of one Raft group.
type Group struct {
	ID      uint32
	Wanted  int // number of assigned replicas
	Leader  string
	Pending bool // whether the group was added and has not started yet
	Members []Member
}

// Member is one replica of a Raft group.
type Member struct {
	Node      string
	Voter     bool
	Up        bool
	CaughtUp  bool // as the leader last reported it
	Lag       uint64
	Restoring bool
	Diverged  bool
	Stuck     string // why the replica cannot make progress
}

// Move is the migration of an unreplicated shard.
type Move struct {
	Stream   string
	Shard    uint32
	From, To string
	Error    string // error of the last attempt
}

// Divergence is a replica whose history conflicts with the majority's.
type Divergence struct {
	Node      string
	Group     uint32
	Directory string // empty until the replica is quarantined
}

// Process is what a broker knows about itself. Brokers send it to each other as JSON, so a field's name and meaning
// must not change.
type Process struct {
	Ready        bool          `json:"ready,omitempty"`
	Disk         Disk          `json:"disk,omitzero"`
	MemoryFull   bool          `json:"memory_full,omitempty"` // whether the memory for shard state is full
	Clock        string        `json:"clock,omitempty"`       // what is wrong with the clock
	Certificates []Certificate `json:"certificates,omitempty"`
	Shards       []Faults      `json:"shards,omitempty"`
	Failing      []Task        `json:"failing,omitempty"`
	Databases    []Database    `json:"databases,omitempty"`

	BlockedGroups BlockedGroups `json:"blocked_groups,omitzero"`

	KeylessTenants []string `json:"keyless_tenants,omitempty"` // tenants whose key file has no key
	KeyFiles       []string `json:"key_files,omitempty"`       // errors of unusable key files
	Issuers        []string `json:"issuers,omitempty"`         // errors of OIDC issuers whose keys cannot be fetched

	Upstream    []string      `json:"upstream,omitempty"`    // a relay's connection errors
	Revocations []string      `json:"revocations,omitempty"` // why a relay lacks current revocation lists
	HandOver    string        `json:"hand_over,omitempty"`   // why a relay's pool stays uneven, and the remedy
	CatalogAge  time.Duration `json:"catalog_age,omitempty"` // time since a member's catalog was known to be current

	Quarantined    int `json:"quarantined,omitempty"`     // directories of removed instances that contain records
	RetainedCopies int `json:"retained_copies,omitempty"` // old copies of moved shards that may be the only intact ones

	// Links has an entry for each peer that the broker has tried to reach.
	Links []Link `json:"links,omitempty"`
}

// Disk is the state of a broker's data directory.
type Disk struct {
	Total      int64         `json:"total,omitempty"` // used and available bytes
	Free       int64         `json:"free,omitempty"`
	Full       bool          `json:"full,omitempty"`
	Error      string        `json:"error,omitempty"`    // why writes fail
	Waiting    time.Duration `json:"waiting,omitempty"`  // how long an operation has been in flight, at least
	Poisoned   string        `json:"poisoned,omitempty"` // the error that poisoned the write-ahead log
	WALBlocked bool          `json:"wal_blocked,omitempty"`
	// Shared is set in development mode, where other programs use most of the disk.
	Shared bool `json:"shared,omitempty"`
}

// Task is a kind of background work that keeps failing.
type Task struct {
	Name string `json:"name"`
	Text string `json:"text"` // the subject, the duration and the error
}

// Database is a PostgreSQL database with an error or a warning.
type Database struct {
	File       string `json:"file"` // the DSN file
	Text       string `json:"text"`
	Unwritable bool   `json:"unwritable,omitempty"`
}

// Link is the state of the connections from one broker to another.
type Link struct {
	To    string `json:"to"`
	Error string `json:"error,omitempty"` // empty if requests and new connections succeed
}

// Own returns the facts about the observing broker alone, which must be among the brokers.
func (f *Facts) Own() *Facts {
	at := slices.IndexFunc(f.Brokers, func(b Broker) bool { return b.Node == f.Self })
	return &Facts{Now: f.Now, Platform: f.Platform, Self: f.Self, Brokers: f.Brokers[at : at+1]}
}

// Abridged returns a copy for other brokers, without the ends of the lists that grow with the number of tenants.
func (p *Process) Abridged() *Process {
	const limit = 10
	out := *p
	out.Databases = p.Databases[:min(len(p.Databases), limit)]
	out.KeylessTenants = p.KeylessTenants[:min(len(p.KeylessTenants), limit)]
	out.KeyFiles = p.KeyFiles[:min(len(p.KeyFiles), limit)]
	out.Issuers = p.Issuers[:min(len(p.Issuers), limit)]
	return &out
}
