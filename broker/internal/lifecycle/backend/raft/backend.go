package raft

import (
	"context"
	"fmt"
	"iter"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/stream"
)

// removalConcurrency limits the logs of a removed replica that are deleted at a time. Each takes several syncs, and the
// broker opens no other replica meanwhile.
const removalConcurrency = 8

// Config configures a Backend.
type Config struct {
	*backend.Env

	Node  string
	Store *metadata.Raft
	// Fetches serves this broker's replicas to other brokers. Dial connects to another broker to fetch from its
	// replicas.
	Fetches *replica.Fetches
	Dial    func(ctx context.Context, node string) (net.Conn, error)
	// Starting reports whether the broker has yet to open the catalog's streams. It may be nil.
	Starting func() bool
}

// Backend implements backend.Backend and hosts this broker's replicas.
type Backend struct {
	cfg    Config
	groups [catalog.MaxDataGroups + 1]atomic.Pointer[group]
	logs   sync.Map      // replica.ShardKey to *logState
	wake   notify.Signal // wakes Run

	mu      sync.Mutex
	isOpen  map[string]bool             // set of stream incarnations that were opened and not yet deleted
	orphans map[replica.ShardKey]uint32 // group id of each shard whose stream is not open; Run drops deleted ones
}

// group is the local replica of a Raft group.
type group struct {
	*replica.Group

	started     atomic.Bool               // Start has returned, so the Raft methods can be called
	resynced    atomic.Bool               // the group's streams have been requeued since the last leadership change
	lastTimeout atomic.Pointer[time.Time] // when a proposal last timed out
}

// New returns a Backend with no replicas. The caller must start Run.
func New(cfg Config) *Backend {
	return &Backend{cfg: cfg, isOpen: make(map[string]bool), orphans: make(map[replica.ShardKey]uint32)}
}

// Validate implements backend.Backend. A cluster member can serve every valid Quorum spec.
func (b *Backend) Validate(*catalog.StreamSpec) error { return nil }

// Open implements backend.Backend.
func (b *Backend) Open(e *catalog.Entry) backend.Stream {
	s := &quorumStream{Backend: b}
	s.entry.Store(e)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isOpen[e.Incarnation] = true
	return s
}

// ledGroup returns the group if this broker is serving as its leader, and nil otherwise.
func (b *Backend) ledGroup(id uint32) *group {
	if g := b.groups[id].Load(); g != nil && g.Serving() {
		return g
	}
	return nil
}

// NewMachine implements cluster.Config.NewMachine.
func (b *Backend) NewMachine(id uint32) (quorum.Machine, func(quorum.Leadership), error) {
	if id > catalog.MaxDataGroups {
		return nil, nil, fmt.Errorf("broker: group %d exceeds the limit of %d groups", id, catalog.MaxDataGroups)
	}
	g := &group{}
	var err error
	g.Group, err = replica.New(replica.Config{
		Group: id, OpenLog: b.openLog, Settings: settingsOf, RemoveLog: b.removeLog, StateDir: b.stateDir, Fits: b.cfg.Reserve.Fits,
		Peers: func() []string { return b.peers(id) }, Dial: b.cfg.Dial, Moved: b.redirect, RedirectTime: b.cfg.RedirectTime,
		QuarantineLogs: func(dir string, keys []replica.ShardKey) error { return b.quarantineLogs(id, dir, keys) },
		Shard:          func(o replica.Opening) (stream.Config, error) { return b.shardConfig(id, o) },
		Admit:          func(key replica.ShardKey) error { return b.admitPublish(id, key) },
		Deleted:        func(key replica.ShardKey) bool { return b.cfg.Store.State().Buried(key.Incarnation) },
		Starting:       b.cfg.Starting,
		Changed:        func() { b.groupChanged(g) },
		Metrics:        replicaMetrics(&b.cfg.Metrics.Replica), Now: b.cfg.Clock.Now, Log: b.cfg.Log, Background: b.cfg.Background,
	})
	if err != nil {
		return nil, nil, err
	}
	b.groups[id].Store(g)
	b.cfg.Fetches.Add(g.Group)
	return g.Group, func(l quorum.Leadership) {
		g.OnLeader(l)
		g.resynced.Store(false)
		b.wake.Notify()
		b.cfg.Changes.NoteAll()
	}, nil
}

func (b *Backend) groupChanged(g *group) {
	b.cfg.Routes.Notify()
	if !g.Serving() {
		g.resynced.Store(false)
	} else if !g.resynced.Load() {
		b.wake.Notify()
	}
}

// Started implements cluster.Config.Started.
func (b *Backend) Started(id uint32, q *quorum.Group) {
	if g := b.groups[id].Load(); g != nil {
		g.Start(q)
		g.started.Store(true)
	}
	b.cfg.Routes.Notify()
	b.cfg.Changes.NoteAll()
}

// Stopped implements cluster.Config.Stopped. It removes the replica's logs if this broker has left the group.
func (b *Backend) Stopped(ctx context.Context, id uint32, removed bool) error {
	if g := b.groups[id].Swap(nil); g != nil {
		b.cfg.Fetches.Remove(g.Group)
		shards := g.Shards()
		err := g.Close(ctx)
		for i := range shards {
			b.logs.Delete(shards[i].Key)
		}
		b.cfg.Routes.Notify()
		b.cfg.Changes.NoteAll()
		if err != nil {
			return err
		}
	}
	if !removed {
		return nil
	}
	// The replica may have been closed before a restart, so take the list of its shards from the catalog.
	var removals errgroup.Group
	removals.SetLimit(removalConcurrency)
	for e, shard := range b.assignedShards(id) {
		removals.Go(func() error { return b.removeShardDir(datadir.ShardDir(b.cfg.DataDir, e, shard)) })
	}
	return removals.Wait()
}

// assignedShards yields the shards that the catalog assigns to a group. It scans all streams.
func (b *Backend) assignedShards(id uint32) iter.Seq2[*catalog.Entry, int] {
	return func(yield func(*catalog.Entry, int) bool) {
		for e := range b.cfg.Store.State().All() {
			for shard, p := range e.Places {
				if p.Group == id && !yield(e, shard) {
					return
				}
			}
		}
	}
}

func (b *Backend) peers(group uint32) (nodes []string) {
	g, _ := b.cfg.Store.State().Group(group)
	for _, member := range g.Members {
		if member.Node != b.cfg.Node {
			nodes = append(nodes, member.Node)
		}
	}
	return nodes
}

// redirect returns the notice that sends subscribers to a new leader, or nil if the leader has no client address.
func (b *Backend) redirect(node string, term uint64) *stream.Moved {
	leader, _ := b.cfg.Store.State().Broker(node)
	if leader.Client == "" {
		return nil
	}
	return &stream.Moved{NodeID: node, Addr: leader.Client, Generation: term}
}
