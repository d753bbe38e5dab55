package local

import (
	"errors"
	"sync"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/route"
)

// Config configures a Backend.
type Config struct {
	*backend.Env

	// Journals connects durable shards to the write-ahead log. It is nil if the broker has no data directory.
	Journals *Journals
	// ReserveOffsets durably reserves a memory shard's offsets below upTo and returns the reserved limit.
	ReserveOffsets func(name catalog.Name, shard uint32, upTo uint64) (uint64, error)
	// Standalone is the catalog that a standalone broker found at start-up, or nil. An earlier process may have
	// assigned offsets in the memory shards that it lists.
	Standalone *catalog.State

	// Node and Instance identify a cluster member. They are empty on a standalone broker.
	Node, Instance string
	// Tombstoned reports whether a deleted incarnation's data may be removed. It is nil on a standalone broker.
	Tombstoned func(incarnation string) bool
	// Moves is nil on a standalone broker.
	Moves MoveObserver
}

// Backend implements backend.Backend for Memory and Durable streams.
type Backend struct {
	cfg     Config
	streams sync.Map // incarnation to *localStream
}

// New returns a Backend with no open streams.
func New(cfg Config) *Backend { return &Backend{cfg: cfg} }

// Validate implements backend.Backend.
func (b *Backend) Validate(spec *catalog.StreamSpec) error {
	if spec.Durability == catalog.Durable && b.cfg.DataDir == "" {
		return errors.New("a durable stream needs a broker with a data directory")
	}
	return nil
}

// Open implements backend.Backend.
func (b *Backend) Open(e *catalog.Entry) backend.Stream {
	s := &localStream{Backend: b}
	s.view.Store(&view{entry: e})
	b.streams.Store(e.Incarnation, s)
	return s
}

func (b *Backend) stream(incarnation string) *localStream {
	v, _ := b.streams.Load(incarnation)
	s, _ := v.(*localStream)
	return s
}

// slot returns a shard's stream and slot. The slot is nil if there is no such shard.
func (b *Backend) slot(key route.Key) (*localStream, *slot) {
	if s := b.stream(key.Incarnation); s != nil {
		if slots := s.view.Load().slots; int(key.Shard) < len(slots) {
			return s, slots[key.Shard]
		}
	}
	return nil, nil
}

// Shard returns a shard that this broker owns and has open, or nil.
func (b *Backend) Shard(key route.Key) *Shard {
	if _, sl := b.slot(key); sl != nil {
		return sl.shard.Load()
	}
	return nil
}

// NotLoaded returns a *statemem.LoadError if a shard is closed because its state does not fit in memory, or else nil.
func (b *Backend) NotLoaded(key route.Key) error {
	if _, sl := b.slot(key); sl != nil {
		if p := sl.problem.Load(); p != nil {
			if e, ok := errors.AsType[*statemem.LoadError](p.Err); ok {
				return e
			}
		}
	}
	return nil
}

// assignment returns a shard's assignment and whether this broker owns the shard.
func (b *Backend) assignment(e *catalog.Entry, shard int) (p catalog.ShardPlace, owned bool) {
	if e.Places != nil {
		p = e.Places[shard]
	}
	return p, p.Owner == b.cfg.Node && p.Instance == b.cfg.Instance
}
