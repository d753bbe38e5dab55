package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/base/wallclock"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/rules/defaults"
)

// Config configures a Cluster.
type Config struct {
	// Self is this broker's node id and the instance id of its data directory. Required.
	Self quorum.Server
	// Broker contains the addresses, zone and version to register. Broker.Peer is required. NodeID and Instance are
	// copied from Self.
	Broker catalog.Broker
	// Book stores the cluster's id and peer addresses. Required.
	Book *Book

	// Found makes this broker bootstrap a cluster if it belongs to none. The broker first waits for every address in
	// Join to confirm that no cluster exists, so all brokers can start at once with the same list.
	Found bool
	// Join lists peer addresses (host:port) of the cluster's brokers. An existing member needs them only if
	// the other members' addresses have changed.
	Join []string
	// Import, if set, is this broker's catalog from when it ran standalone. A bootstrap imports its streams.
	Import *catalog.State
	// ImportVersion is the finalized format version of Import. If it is 0, a new cluster is finalized at the highest
	// version that this broker supports.
	ImportVersion capability.Version
	// Capabilities, if set, is updated with the cluster's finalized format version.
	Capabilities *capability.Gate
	// Settings are the initial settings of a cluster that this broker bootstraps. MaxStreams also
	// raises the limit of an existing cluster when this broker leads the metadata group.
	Settings catalog.Settings
	// RepairAfter is how long a broker or replica may be unusable before its replicas are rebuilt on other brokers. It
	// applies while this broker leads the metadata group. 0 turns repair off.
	RepairAfter time.Duration
	// Recover, if set, requests a forced recovery; see FinishRecovery. It disables Found.
	Recover *Recovery
	// CheckShards, if set, returns an error if the cluster cannot be recovered from this broker's shard replicas alone.
	// It is called before a forced recovery begins, while no group is open.
	CheckShards func() error
	// ResumeOffset returns an offset above every offset that a shard may have assigned, given the shard's highest known
	// offset. It is required for a forced recovery and for deleting a stream with a lost shard.
	ResumeOffset func(highest uint64) uint64

	// Peer carries RPCs and Node runs the Raft groups. Both are required. Peer must use the Book's Cluster and
	// Resolve. The caller closes both after closing the Cluster.
	Peer *peer.Transport
	Node *quorum.Node
	// NewMachine creates the state machine of a data group, and an optional callback for its leadership
	// changes. It is required. Started, if set, is called once the group is open and before Cluster.Group
	// returns it.
	NewMachine func(group uint32) (m quorum.Machine, onLeader func(quorum.Leadership), err error)
	Started    func(group uint32, g *quorum.Group)
	// Stopped, if set, is called after a local replica is closed or fails to open. If removed is true, the group is no
	// longer assigned to this broker and Stopped must delete any data of its state machine.
	Stopped func(ctx context.Context, group uint32, removed bool) error
	// MoveShard migrates an unreplicated durable shard to this broker. It copies the owner's log, stops the
	// owner's writes, copies the remainder, and returns when this broker can serve the shard. It may be called
	// again after an error or a restart, and concurrently for different shards. Its context ends if the move is
	// cancelled. If it is nil, durable shards are not migrated.
	MoveShard func(ctx context.Context, m ShardMove) error

	// Served, if set, waits until this broker can serve every stream in its catalog. A peer's Spread waits for it.
	Served func(ctx context.Context) error

	// Facts, if set, returns information about this broker to include in status reports. The content is opaque to this
	// package. The function must not block.
	Facts func() json.RawMessage
	// Defaults is the release whose defaults this broker is configured with.
	Defaults defaults.Release
	// CertificateExpiry, if set, returns when this broker's peer certificate or its CA expires, or zero if that is
	// unknown. It must not block.
	CertificateExpiry func() time.Time
	// Measure, if set, samples this broker's disk and shards for load-aware placement. It returns false until the
	// broker has opened its shards. It may block. Calls do not overlap, and every result is used.
	Measure func() (Measurement, bool)
	// DiskFull, if set, reports whether this broker rejects new records for lack of space. It must not block.
	DiskFull func() bool
	// StateMemory, if set, is reported to the peers, which then propose no state that this broker cannot store.
	StateMemory *statemem.Pool
	// WALFill, if set, returns the size of the write-ahead log divided by its size limit.
	WALFill func() float64
	// Clock is the wall clock to compare with the peers' clocks. The caller must run its background loop. The default
	// clock reads Now and persists nothing.
	Clock *wallclock.Clock

	Timings Timings
	// Now returns the current time. It defaults to time.Now.
	Now func() time.Time
	// Log receives log messages. If it is nil, they are discarded.
	Log *slog.Logger
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker
}

// Timings are the cluster's intervals and timeouts. A zero field uses the default in brackets.
type Timings struct {
	Exchange time.Duration // interval between status exchanges [5 s]
	Retry    time.Duration // delay before a failed operation is retried [1 s]
	Call     time.Duration // timeout of an RPC to another broker [2 s]
	Change   time.Duration // timeout of one attempt at a membership change, leadership transfer or barrier [10 s]
	Propose  time.Duration // timeout of a proposal whose context has no deadline [10 s]
	Settle   time.Duration // minimum leader tenure before a rebalancing transfer [10 s]
}

func (t Timings) withDefaults() Timings {
	return Timings{
		Exchange: cmp.Or(t.Exchange, 5*time.Second), Retry: cmp.Or(t.Retry, time.Second), Call: cmp.Or(t.Call, 2*time.Second),
		Change: cmp.Or(t.Change, 10*time.Second), Propose: cmp.Or(t.Propose, 10*time.Second), Settle: cmp.Or(t.Settle, 10*time.Second),
	}
}

// ShardMove describes a shard to migrate to this broker.
type ShardMove struct {
	Entry catalog.Entry
	Shard uint32
	From  string // node id of the current owner
	Epoch uint64 // the current owner's epoch
	// Progress receives the bytes copied so far and the shard's size. It is set in calls of Config.MoveShard.
	Progress func(copied, total int64)
}

// Validate returns an error that lists every invalid field.
func (c *Config) Validate() error {
	var errs []error
	add := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf("cluster: "+format, args...))
		}
	}
	b := c.Broker
	b.NodeID, b.Instance = c.Self.Node, c.Self.Instance
	if err := b.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("cluster: this broker: %w", err))
	}
	if err := c.Settings.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("cluster: settings: %w", err))
	}
	add(c.Book == nil || c.Peer == nil || c.Node == nil || c.NewMachine == nil, "Book, Peer, Node and NewMachine are required")
	add(!c.Found && len(c.Join) == 0 && c.Book != nil && c.Book.Cluster() == "", "this broker belongs to no cluster: set found to bootstrap a cluster, or join to join one")
	t := c.Timings
	add(min(t.Exchange, t.Retry, t.Call, t.Change, t.Propose, t.Settle, c.RepairAfter) < 0, "intervals and timeouts must not be negative")
	return errors.Join(errs...)
}

func (c *Config) setDefaults() {
	c.Broker.NodeID, c.Broker.Instance = c.Self.Node, c.Self.Instance
	c.Found = c.Found && c.Recover == nil
	c.Timings = c.Timings.withDefaults()
	if c.Capabilities == nil {
		c.Capabilities = capability.NewGate(capability.Latest)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Clock == nil {
		c.Clock = wallclock.Open(wallclock.Config{Host: c.Now, Log: c.Log, Background: c.Background})
	}
}
