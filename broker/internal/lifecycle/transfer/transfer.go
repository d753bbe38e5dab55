package transfer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/route"
)

const (
	minPageBytes = 16 << 10
	pageBytes    = 1 << 20
	// maxPageBytes is the page size of a copy that has to keep up with publishers.
	maxPageBytes = 4 << 20
	// noRecords is a start offset that requests a shard's offset range without any records.
	noRecords = math.MaxUint64
)

// Service implements both the source and the destination side of shard transfers on one broker. Set the exported fields
// before the broker serves its peers.
type Service struct {
	Env     *backend.Env
	Peers   *peer.Transport
	Local   *local.Backend
	Cluster *cluster.Cluster
	// Sync waits until this broker has reconciled its shards with its copy of the catalog.
	Sync func(context.Context) error

	throttle       throttle
	space          space
	fenced, unused *worklist
	kept           map[route.Key]*keptCopy // used only by cleanUp
	oldCopies      sync.Map                // route.Key to oldCopyState
	node           string
}

// New returns a Service that copies at most bytesPerSecond of existing data. There is no limit if it is not positive.
func New(env *backend.Env, node string, peers *peer.Transport, bytesPerSecond int64) *Service {
	return &Service{
		Env: env, node: node, Peers: peers, throttle: throttle{bytesPerSecond: bytesPerSecond},
		space:  space{remaining: env.Metrics.Moves.Remaining, needed: make(map[route.Key]int64)},
		fenced: newWorklist(), unused: newWorklist(), kept: make(map[route.Key]*keptCopy),
	}
}

// Fenced implements local.MoveObserver.
func (s *Service) Fenced(key route.Key) {
	s.oldCopies.Store(key, copyUnconfirmed)
	s.fenced.add(key)
}

// Unused implements local.MoveObserver.
func (s *Service) Unused(key route.Key) {
	s.oldCopies.LoadOrStore(key, copyUnconfirmed)
	s.unused.add(key)
}

// Run cancels stalled handovers and deletes unused copies until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	tasks.Go(func() { s.fenced.run(ctx, watchdogInterval, s.watchHandover) })
	s.unused.run(ctx, cleanupInterval, s.cleanUp)
	tasks.Wait()
}

// syncCatalog waits until this broker's shards reflect every committed change of the catalog.
func (s *Service) syncCatalog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	if err := s.Cluster.Sync(ctx); err != nil {
		return err
	}
	return s.Sync(ctx)
}

// Pull copies a shard from its owner to this broker and fences the owner. It implements cluster.Config.MoveShard.
func (s *Service) Pull(ctx context.Context, m cluster.ShardMove) error {
	err := s.pull(ctx, &m)
	if err == nil {
		return nil
	}
	if ctx.Err() == nil {
		s.Env.Metrics.Moves.Failures.Inc()
	}
	return fmt.Errorf("copy from broker %s: %w", m.From, err)
}

func (s *Service) pull(ctx context.Context, m *cluster.ShardMove) (err error) {
	if err := s.Sync(ctx); err != nil { // if this broker owned the shard before, Sync closes the old log
		return err
	}
	key := backend.Key(&m.Entry, int(m.Shard))
	dst, err := s.Local.BeginCopy(key, m.Epoch)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	if complete, err := dst.Complete(); complete || err != nil {
		return err
	}
	conn, err := s.Peers.Dial(ctx, m.From, peer.KindFetch, "")
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the connection is only read from, so a close error is harmless
	defer s.space.release(key)
	c := &copier{Service: s, key: key, src: &source{peers: s.Peers, move: m, conn: conn}, dst: dst}
	err = c.run(ctx)
	// An earlier release does not report the shard's size, so the next attempt would only fill the disk again.
	if errors.Is(err, cluster.ErrNoSpace) && (!c.src.noStatus || s.Env.Reserve.Full()) {
		return errors.Join(err, dst.Discard(ctx, func(x datadir.Extent) error { return c.confirmReplaceable(ctx, x) }))
	}
	return err
}
