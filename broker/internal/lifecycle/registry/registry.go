package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/changes"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/internal/base/sharedcall"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/iolock"
)

// closeConcurrency limits how many streams flush their logs at a time during shutdown.
const closeConcurrency = 8

// ErrClosed is returned for changes and reconciles once Drain has been called.
var ErrClosed = errors.New("broker: shutting down, changes are rejected")

// Config configures a Registry.
type Config struct {
	Store metadata.Store
	// Backends must cover every durability that Store accepts.
	Backends map[catalog.Durability]backend.Backend
	// Cluster is nil outside a cluster.
	Cluster Cluster
	// Brokers, if set, returns the brokers that clients can connect to.
	Brokers func() []wire.Broker
	// DiskFull reports whether only reserved disk space is left. While it does, creating a stream fails.
	DiskFull func() bool
	// SealsEpochs reports whether the format version permits sealed epochs. It may be nil.
	SealsEpochs func() bool
	// Memory is the broker's memory budget, or nil. New shards must fit it.
	Memory *memory.Budget
	// Routes is notified by the backends and the registry when the route of a shard may have changed.
	Routes *notify.Signal
	// Changes receives the changes of streams from their shards, the backends and the registry. It may be nil.
	Changes *changes.Feed[stream.Name]
	// Now returns the time by which the broker timestamps records. It defaults to time.Now.
	Now func() time.Time
	Log *slog.Logger
}

// Cluster connects a registry to the other brokers.
type Cluster interface {
	// Forwarder routes publishes to the broker that serves their shard.
	Forwarder() *route.Forwarder
	// ClientAddr returns a broker's address for clients, or "".
	ClientAddr(node string) string
	// ShardLost reports whether a shard's only copy is lost.
	ShardLost(key route.Key) bool
	// Propagate waits until the reachable brokers have caught up with this broker's catalog, or until ctx ends.
	Propagate(ctx context.Context)
	// SyncCatalog waits until this broker's catalog includes every change committed before the call.
	SyncCatalog(ctx context.Context) error
}

// Registry holds the streams that a broker serves. It is safe for concurrent use.
type Registry struct {
	cfg   Config
	queue *queue

	byName        sync.Map // catalog.Name to *Stream
	caches        sync.Map // the subset of byName that contains caches
	grown         sync.Map // the subset of byName to which shards were added
	compressed    sync.Map // the names in byName whose deliveries are compressed
	byIncarnation sync.Map // incarnation to *Stream; filled only in a cluster
	names         nameIndex
	visits        atomic.Uint64
	cacheCursor   *Cursor
	generation    atomic.Uint64
	watchers      streamWatchers
	catchUps      *sharedcall.Group

	feedMu   sync.Mutex      // held while the store's changes are read and queued, so that Sync misses none
	started  chan struct{}   // closed by Start
	changeMu iolock.RWMutex  // read-locked during Create, Update and Delete, so that Drain can wait for them
	ctx      context.Context // cancelled by Drain
	stop     context.CancelFunc
	tasks    sync.WaitGroup
}

// New returns an empty Registry.
func New(cfg Config) *Registry {
	cfg.Changes = cmp.Or(cfg.Changes, &changes.Feed[stream.Name]{})
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	r := &Registry{cfg: cfg, started: make(chan struct{}), catchUps: sharedcall.New()}
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.queue = newQueue(r.reconcile)
	r.cacheCursor = r.NewCursor()
	return r
}

// Start reconciles every stream once, and then reconciles each change in the background until Drain. A stream that
// cannot be opened does not make Start fail.
func (r *Registry) Start(ctx context.Context) error {
	close(r.started)
	r.tasks.Go(func() {
		for {
			select {
			case <-r.queueChanges():
				r.cfg.Routes.Notify() // a broker's address may have changed
			case <-r.ctx.Done():
				return
			}
		}
	})
	return r.Sync(ctx)
}

// awaitStart blocks until Start is called. Before that, a joining broker's catalog may be incomplete.
func (r *Registry) awaitStart(ctx context.Context) error {
	select {
	case <-r.started:
		return nil
	case <-r.ctx.Done():
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("broker: wait for start-up: %w", context.Cause(ctx))
	}
}

func (r *Registry) queueChanges() (next <-chan struct{}) {
	r.feedMu.Lock()
	defer r.feedMu.Unlock()
	names, next := r.cfg.Store.Changes()
	for _, name := range names {
		r.queue.add(name)
	}
	return next
}

// Sync waits until every change now in the store has been reconciled once, successfully or not.
func (r *Registry) Sync(ctx context.Context) error {
	if err := r.awaitStart(ctx); err != nil {
		return err
	}
	r.queueChanges()
	for _, t := range r.queue.outstanding() {
		if err := t.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// SyncCatalog waits until the store has every change that was made through any broker before the call. Outside a cluster
// it returns immediately.
func (r *Registry) SyncCatalog(ctx context.Context) error {
	if r.cfg.Cluster == nil {
		return nil
	}
	return r.cfg.Cluster.SyncCatalog(ctx)
}

// SyncStream waits until Get reflects a stream's entry in the store. Outside a cluster it returns immediately.
func (r *Registry) SyncStream(ctx context.Context, name catalog.Name) error {
	if r.cfg.Cluster == nil {
		return nil
	}
	if err := r.awaitStart(ctx); err != nil {
		return err
	}
	if desired, s := r.cfg.Store.Lookup(name), r.Get(name); s == nil && desired == nil || s != nil && s.Entry == desired {
		return nil
	}
	return r.queue.add(name).wait(ctx)
}

// Requeue schedules a reconcile of a stream. It must not be called before Start.
func (r *Registry) Requeue(name catalog.Name) { r.queue.add(name) }

// Reconcile queues a reconcile of a stream, waits for it and returns its error. It blocks until Start is called.
func (r *Registry) Reconcile(ctx context.Context, name catalog.Name) error {
	if err := r.awaitStart(ctx); err != nil {
		return err
	}
	t := r.queue.add(name)
	if err := t.wait(ctx); err != nil {
		return err
	}
	return t.err
}

// Drain stops reconciling and drains all streams.
func (r *Registry) Drain(ctx context.Context) error {
	r.stop()
	r.changeMu.Lock()
	r.queue.close()
	r.changeMu.Unlock()
	var g errgroup.Group
	for s := range r.All() {
		g.Go(func() error { return s.backend.Drain(ctx) })
	}
	return g.Wait()
}

// Close flushes and closes all logs. Call it after Drain, once the subscribers are gone.
func (r *Registry) Close() error {
	r.tasks.Wait()
	var g errgroup.Group
	g.SetLimit(closeConcurrency)
	for s := range r.All() {
		g.Go(s.backend.Close)
	}
	return g.Wait()
}
