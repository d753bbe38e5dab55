package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// MetadataGroup is the id of the Raft group that replicates the catalog. Data groups are numbered from 1.
const MetadataGroup = 0

// Limits on a cluster's brokers, data groups and replicas per group. A command that exceeds one is rejected.
const (
	MaxBrokers    = 128
	MaxDataGroups = 256
	MaxReplicas   = 7
	maxTextBytes  = 255 // maximum length of an address, zone, version or id
)

// Settings are the cluster-wide settings. They are replicated, because the effect of a command depends on
// them. FoundCluster replaces zero fields with their defaults.
type Settings struct {
	Groups       uint32 `json:"groups"`        // number of data groups; default 8; raised by AddGroups
	Replicas     int    `json:"replicas"`      // desired replicas per group; default 3
	MaxStreams   int    `json:"max_streams"`   // limit on streams and caches; default DefaultMaxStreams
	MaxGraves    int    `json:"max_graves"`    // tombstones retained before the oldest is evicted; default 10000
	ReserveBlock uint64 `json:"reserve_block"` // offsets reserved for a new Memory shard; default 2^24
	// Voters is the desired number of metadata voters. It can only increase. 0 selects the default of 5 and is stored
	// unchanged, so that older releases can read it. Any other value requires command version 2 and file version 3.
	Voters int `json:"voters,omitempty"`
}

const defaultVoters = 5

// MetadataVoters returns the desired number of voters in the metadata group.
func (s Settings) MetadataVoters() int { return cmp.Or(s.Voters, defaultVoters) }

func (s Settings) withDefaults() Settings {
	return Settings{
		Groups: cmp.Or(s.Groups, 8), Replicas: cmp.Or(s.Replicas, 3),
		MaxStreams: cmp.Or(s.MaxStreams, DefaultMaxStreams), MaxGraves: cmp.Or(s.MaxGraves, defaultMaxTombstones),
		ReserveBlock: cmp.Or(s.ReserveBlock, defaultReserveBlock), Voters: s.Voters,
	}
}

// Validate returns an error that lists every invalid setting.
func (s Settings) Validate() error {
	s = s.withDefaults()
	var errs []error
	if s.Groups > MaxDataGroups {
		errs = append(errs, fmt.Errorf("%d groups: must be at most %d", s.Groups, MaxDataGroups))
	}
	if s.Replicas < 1 || s.Replicas > MaxReplicas {
		errs = append(errs, fmt.Errorf("%d replicas: must be between 1 and %d", s.Replicas, MaxReplicas))
	}
	if !slices.Contains([]int{0, 1, 3, 5}, s.Voters) {
		errs = append(errs, fmt.Errorf("%d voters: must be 1, 3 or 5", s.Voters))
	}
	if s.MaxStreams < 0 || s.MaxGraves < 0 {
		errs = append(errs, errors.New("stream and tombstone limits must not be negative"))
	}
	return errors.Join(errs...)
}

// Broker is a registered member of the cluster.
type Broker struct {
	NodeID string `json:"node_id"`
	// Instance is a random id created with the data directory. A broker whose volume was wiped has the same
	// node id and a new instance.
	Instance string    `json:"instance"`
	Peer     string    `json:"peer"`             // host:port for other brokers
	Client   string    `json:"client,omitempty"` // host:port for clients
	Admin    string    `json:"admin,omitempty"`  // host:port of the admin server
	Zone     string    `json:"zone,omitempty"`   // failure zone; replicas are spread over zones
	Version  string    `json:"version,omitempty"`
	Draining bool      `json:"draining,omitempty"` // whether a drain was requested; RegisterBroker preserves the stored value
	Joined   time.Time `json:"joined"`             // time of the instance's first registration; set by RegisterBroker
	Cordoned bool      `json:"cordoned,omitempty"` // see CordonBroker; RegisterBroker preserves the stored value
}

var (
	nodePattern     = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)
	instancePattern = regexp.MustCompile(`^[A-Za-z0-9]{1,64}$`)
)

// Validate returns an error that lists every invalid field.
func (b Broker) Validate() error {
	var errs []error
	if !nodePattern.MatchString(b.NodeID) {
		errs = append(errs, fmt.Errorf("node id %q: must be at most 63 lowercase letters, digits and dashes", b.NodeID))
	}
	if !instancePattern.MatchString(b.Instance) {
		errs = append(errs, fmt.Errorf("instance %q: must be 1 to 64 letters and digits", b.Instance))
	}
	if b.Peer == "" {
		errs = append(errs, errors.New("peer address is required"))
	}
	for _, s := range []string{b.Peer, b.Client, b.Admin, b.Zone, b.Version} {
		if len(s) > maxTextBytes {
			errs = append(errs, fmt.Errorf("%.40q… is longer than %d bytes", s, maxTextBytes))
		}
	}
	return errors.Join(errs...)
}

// Group is the assignment and last reported state of a Raft group. Its slices must not be modified.
type Group struct {
	ID uint32 `json:"id"`
	// Target lists the nodes assigned to the group, with the preferred leader first. For the metadata group it
	// lists the voters, and all other brokers are learners.
	Target []string `json:"target,omitempty"`
	// Members, Leader and Term are as the group's leader last reported them.
	Members []Member `json:"members,omitempty"`
	Leader  string   `json:"leader,omitempty"` // node id
	Term    uint64   `json:"term,omitempty"`
	// Pin is the node id of the pinned leader, or empty. A pinned leader is always Target[0].
	Pin string `json:"pin,omitempty"`
	// Pending is set from AddGroups until the group's first report. Members is then the configuration with which the
	// voters bootstrap the group. A pending group accepts no shards, and SetTargets ignores it.
	Pending bool `json:"pending,omitempty"`
}

// Member is a server in a group's Raft configuration.
type Member struct {
	Node     string `json:"node"`
	Instance string `json:"instance"`
	Voter    bool   `json:"voter,omitempty"`
}

// Has reports whether a node is among the group's last reported members.
func (g *Group) Has(node string) bool {
	return slices.ContainsFunc(g.Members, func(m Member) bool { return m.Node == node })
}

// ShardPlace is a shard's assignment, either to a Raft group or to a single owner.
type ShardPlace struct {
	Group uint32 `json:"group,omitempty"` // Raft group of a Quorum shard; otherwise 0
	Owner string `json:"owner,omitempty"` // node id of an unreplicated shard's owner
	// Instance identifies the owner's data directory that stores the shard. If the owner has since registered with a
	// new instance, a Durable shard is lost, and the new instance must not serve the shard as empty.
	Instance string `json:"instance,omitempty"`
	Epoch    uint64 `json:"epoch,omitempty"`  // ownership epoch; incremented by each reassignment and cancelled move
	Moving   string `json:"moving,omitempty"` // destination node of a migration in progress
	// Cause is the reason for the migration in progress.
	Cause MoveCause `json:"cause,omitempty"`
	// Pinned excludes the shard from rebalancing. A drain or the removal of the owner moves the shard and removes the pin.
	Pinned bool `json:"pinned,omitempty"`
}

// MoveCause is the reason for a shard's migration. Any value except CauseDrain requires command version 7.
type MoveCause string

// The causes of a migration.
const (
	CauseDrain     MoveCause = ""          // the owner is being drained or was removed
	CauseRebalance MoveCause = "rebalance" // an automatic or requested rebalance
	CauseManual    MoveCause = "manual"    // an administrator chose the destination; the shard is pinned there
)

// withoutMove returns p without its migration. A pin that was set for the migration's destination is removed.
func (p ShardPlace) withoutMove() ShardPlace {
	p.Pinned = p.Pinned && p.Cause != CauseManual
	p.Moving, p.Cause = "", CauseDrain
	return p
}

// cancelled returns p without its migration, under a new epoch so that a delayed FinishMove is rejected. Otherwise the
// shard would move to a destination that lacks the records which the owner accepts from now on.
func (p ShardPlace) cancelled() ShardPlace {
	p.Epoch++
	return p.withoutMove()
}

// ShardEnd is a sealed shard's final offset, which is the offset that its next record would have had.
type ShardEnd struct {
	Shard uint32 `json:"shard"`
	End   uint64 `json:"end"`
}

// GroupTarget lists the nodes assigned to a group, with the preferred leader first.
type GroupTarget struct {
	ID    uint32   `json:"id"`
	Nodes []string `json:"nodes"`
}
