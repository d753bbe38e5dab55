package stream

import (
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

// Durability specifies where a stream's records are stored when they are acknowledged.
type Durability uint8

const (
	// Memory streams store records only in the tail ring.
	Memory Durability = iota + 1
	// Durable streams acknowledge records that are on their broker's disk.
	Durable
	// Quorum streams acknowledge records that are on the disks of a majority of their replicas.
	Quorum
	// Postgres streams acknowledge records that their database has committed.
	Postgres
)

// String returns the name used in the catalog and on the command line.
func (d Durability) String() string {
	switch d {
	case Memory:
		return "Memory"
	case Durable:
		return "Durable"
	case Quorum:
		return "Quorum"
	case Postgres:
		return "Postgres"
	}
	return "Unknown"
}

// Stream is a named set of shards.
type Stream struct {
	Name        Name
	Incarnation string // unique ID that distinguishes this stream from earlier streams with the same name
	Durability  Durability
	Routing     wire.Routing
	// GroupIncarnation identifies the state of the stream's consumer groups. It defaults to Incarnation. Standalone brokers
	// that serve one Postgres stream share its groups, so they have the same GroupIncarnation but different Incarnations.
	GroupIncarnation string
	// FirstOffsets contains the offset at which each shard began. It is nil on a relay.
	FirstOffsets []uint64
	// History lists the recorded additions of shards.
	History wire.ShardHistory
	// Epoch, Routed, RoutedTails and Placements are those of wire.StreamDetails.
	Epoch       uint32
	Routed      bool
	RoutedTails *[]uint64
	Placements  *[]wire.KeyPlacement
	// CompressesStorage makes the broker that receives a plain batch compress it.
	CompressesStorage bool
	// TombstoneLifetime is 0 unless this broker compacts the stream.
	TombstoneLifetime time.Duration
	// KeepsEveryKey reports that the stream is compacted, and that its Kafka cleanup policy is only "compact".
	KeepsEveryKey bool
	// Standby makes this broker reject writes, also to a new shard that has not stored its role yet.
	Standby bool
	// DemotedShards is the number of a standby's shards that were writable, and so decide about retried batches themselves.
	DemotedShards uint32
	// Copied reports that the shards began where a mirror started to copy, and so may lack earlier events.
	Copied bool

	places []Place
}

// Layout returns the stream's shards and their history.
func (s *Stream) Layout() shardplan.Layout {
	return shardplan.Layout{
		Shards: uint32(len(s.places)), Routing: s.Routing, History: s.History, Epoch: s.Epoch,
		Routed: s.Routed, RoutedTails: s.RoutedTails, Placements: s.Placements,
	}
}

// NewStream returns a stream with the given shard handles, which are indexed by shard number.
func NewStream(n Name, incarnation string, d Durability, r wire.Routing, places []Place) *Stream {
	return &Stream{Name: n, Incarnation: incarnation, GroupIncarnation: incarnation, Durability: d, Routing: r, places: places}
}

// Places returns the handles of all shards in order. The caller must not modify the slice.
func (s *Stream) Places() []Place { return s.places }

// Place returns the handle of shard i, and whether the shard exists.
func (s *Stream) Place(i uint32) (Place, bool) {
	if int64(i) >= int64(len(s.places)) {
		return nil, false
	}
	return s.places[i], true
}

// Name is the fully qualified name of a stream.
type Name struct {
	Tenant, Namespace, Stream string
}

// Ref returns the name in the form that requests use.
func (n Name) Ref() wire.StreamRef {
	return wire.StreamRef{TenantID: n.Tenant, Namespace: n.Namespace, Stream: n.Stream}
}

// String returns "tenant/namespace/stream", the form that permissions are checked against.
func (n Name) String() string { return n.Tenant + "/" + n.Namespace + "/" + n.Stream }
