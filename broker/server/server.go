package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/internal/cache"
	"felix.dev/felix/broker/internal/groups"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/iolock"
	"felix.dev/felix/internal/transport"
)

// serverFeatures are what every broker serves: a client may meet one of a cluster next.
const serverFeatures = wire.ClusterFeatures | wire.IdempotentFeatures |
	wire.FeaturePublishPipeline | wire.FeatureStreamPublishWindow | wire.FeatureAckOnCommit | wire.FeatureSubscribeQueue

// serverFeaturesHi is the second feature word. A client receives only the bits that it offered.
const serverFeaturesHi = wire.FeatureHiStreamDeleted | wire.FeatureHiPublishWidth | wire.FeatureHiExplicitShard | wire.FeatureHiResharding

const (
	closeShutdown    = 0
	closeAuthTimeout = 1
	// closeNotFelix is for a peer that speaks something else.
	closeNotFelix = 2
	// closePathLost is for a peer that no longer gets what it is sent.
	closePathLost = 3
	// closeUnauthenticated is for a peer that asks for much before it authenticates.
	closeUnauthenticated = 4

	drainPoll = 5 * time.Millisecond
	// answersEnd is how long publishers may take to read the last answers, and
	// readersEnd how long readers may take to be sent what is committed, before their
	// connections are closed.
	answersEnd = 2 * time.Second
	readersEnd = 5 * time.Second
	// quietFor is how long nothing was sent when everything counts as sent, and
	// flushTimeout how long the end of a connection waits for that.
	quietFor     = 30 * time.Millisecond
	flushTimeout = 500 * time.Millisecond
)

// Server is a listening broker. Its methods may be called from any goroutine.
type Server struct {
	cfg Config
	log *slog.Logger
	m   *metrics.Metrics

	connLimiter *connLimiter
	windows     *windows
	socket      *socket

	ingress     *budget
	shards      *shardBudgets
	owed        atomic.Int64 // answers to publishes that QUIC does not have yet
	streamsOpen atomic.Int64
	connections atomic.Uint64 // ids
	subIDs      atomic.Uint64

	draining        atomic.Bool
	cachedGrants    cachedGrants
	caches          cache.Manager
	credentialRound atomic.Uint64 // counts calls of checkCredentials
	tenants         tenants
	groups          groups.Coordinator
	partial         partialFrames
	fixed           fixedSubscriptions

	requests    requestBudgets
	idleWorkers atomic.Int64
	polls       context.Context // ends long polls when the shutdown begins
	endPolls    context.CancelFunc

	httpHandler http.Handler
	httpPages   *budget

	peers           chan *connection // from ServePeer
	peerConnections atomic.Int64

	mu    sync.Mutex
	conns map[*connection]struct{}

	tasks   sync.WaitGroup     // the accept loop, the connections and who watches them
	closing chan struct{}      // closed by Close
	endLife context.CancelFunc // called by Close
	once    iolock.Once

	failed   chan struct{} // closed when no more connections are accepted, unasked
	failure  error         // why; set before failed is closed
	failOnce sync.Once
	network  Network
}

// Start opens the socket and serves until Close. ctx is for opening only.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	s := &Server{
		cfg: cfg, log: cfg.Log, m: cfg.Metrics,
		windows: newWindows(uint64(cfg.WindowBudget)),
		ingress: newBudget(cfg.IngressBytes),
		shards:  newShardBudgets(max(cfg.IngressBytes/2, cfg.ShardIngressBytes)),
		conns:   make(map[*connection]struct{}),
		partial: partialFrames{budgets: newFrameBudgets(cfg.PartialFrameBytes), frames: make(map[*session]partialFrame)},
		failed:  make(chan struct{}),
		closing: make(chan struct{}),
		peers:   make(chan *connection),
	}
	if s.m == nil {
		m, err := metrics.New(nil)
		if err != nil {
			return nil, fmt.Errorf("server: %w", err)
		}
		s.m = m
	}
	s.connLimiter = newConnLimiter(cfg.MaxConnections, cfg.MaxConnectionsPerAddress, s.m.Sessions.Rejected)
	var err error
	if s.socket, err = listen(ctx, &s.cfg, s.connLimiter, s.windows, s.m); err != nil {
		return nil, err
	}
	if err := s.startHTTP(ctx); err != nil {
		s.socket.close()
		return nil, err
	}
	s.network = s.socket.network
	s.requests = newRequestBudgets(requestBytes)
	s.polls, s.endPolls = context.WithCancel(context.WithoutCancel(ctx))
	for _, l := range s.socket.listeners {
		s.tasks.Go(func() { s.accept(l) })
	}
	s.tasks.Go(s.acceptPeers)
	s.tasks.Go(s.watchPaths)
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	s.endLife = end
	s.tasks.Go(func() { s.refreshGrants(life) })
	if caches := s.cacheDirectory(); caches != nil {
		s.tasks.Go(func() { s.caches.Run(life, caches.CacheShards) })
	}
	if !cfg.KeepExpiredSessions {
		s.tasks.Go(func() { s.enforceCredentials(life) })
	}
	return s, nil
}

// flags are what this broker understands and sends.
func (s *Server) flags() wire.Flags {
	if s.cfg.Cluster {
		return wire.ClusterFlags | wire.IdempotentFlags | metadataFlags
	}
	return wire.StandaloneFlags | wire.IdempotentFlags | metadataFlags
}

// Addr is the address that clients connect to.
func (s *Server) Addr() net.Addr { return s.socket.conn.LocalAddr() }

// Network is what the kernel granted the socket.
type Network struct {
	GSO, GRO bool
	// Bytes of the socket's buffers, and how many were asked for of each.
	ReadBuffer, WriteBuffer, WantedBuffer int
	// TCP reports whether the port also serves TCP.
	TCP bool
}

// Network says what the kernel granted.
func (s *Server) Network() Network { return s.network }

// Failed is closed if the server stops accepting connections on its own; Err then
// says why.
func (s *Server) Failed() <-chan struct{} { return s.failed }

// Err is why Failed is closed, nil before.
func (s *Server) Err() error {
	select {
	case <-s.failed:
		return s.failure
	default:
		return nil
	}
}

func (s *Server) accept(l transport.Listener) {
	for {
		link, err := l.Accept()
		if err != nil {
			s.acceptFailed(err)
			return
		}
		s.connLimiter.completed(link.Context())
		s.m.Sessions.Accepted.Inc()
		s.serve(newConnection(s, link))
	}
}

func (s *Server) acceptFailed(err error) {
	if !s.draining.Load() {
		s.failOnce.Do(func() {
			s.failure = fmt.Errorf("server: stopped accepting connections: %w", err)
			close(s.failed)
		})
	}
}

func (s *Server) serve(c *connection) {
	s.mu.Lock()
	s.conns[c] = struct{}{}
	s.mu.Unlock()
	if s.draining.Load() { // looked at after it can be found: Close sets it before it looks
		c.close(closeShutdown, "broker shutting down")
	}
	s.tasks.Add(1)
	c.start(func() {
		defer s.tasks.Done()
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	})
}

// Stats are what the server holds now.
type Stats struct {
	Connections  int
	Streams      int   // transport streams, in either direction
	IngressBytes int64 // of publishes not committed yet
}

// Stats reads the state for metrics.
func (s *Server) Stats() Stats {
	return Stats{
		Connections:  s.connLimiter.connections(),
		Streams:      int(s.streamsOpen.Load()),
		IngressBytes: s.ingress.held(),
	}
}

// Drain begins the shutdown: no more connections, streams and publishes, each
// refused with "draining", and no more subscriptions. It returns when every publish
// taken before is committed or refused, or with ctx, and its answer sent, for which it
// does not wait long: a client need not read it. Subscriptions go on until their
// shards are closed.
func (s *Server) Drain(ctx context.Context) error {
	if !s.draining.Swap(true) {
		s.socket.stopAccepting()
	}
	s.endPolls()
	if !poll(ctx, s.ingress.idle) {
		return fmt.Errorf("server: %d publishes left unacknowledged: %w", s.owed.Load(), context.Cause(ctx))
	}
	ctx, cancel := context.WithTimeout(ctx, answersEnd)
	defer cancel()
	if !poll(ctx, func() bool { return s.owed.Load() == 0 && s.requests.requests.idle() }) {
		s.log.Warn("clients did not read all publish acknowledgements", slog.Int64("answers", s.owed.Load()))
	}
	return nil
}

// poll waits until done says so; false: ctx was over first.
func poll(ctx context.Context, done func() bool) bool {
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}

// Close closes all connections with code 0, once what was written to them has gone
// out, and the socket, and waits for everything the server started. ctx bounds the
// wait for what is still to be sent, and for subscriptions to end by themselves.
// Publishes that are still with their shards must be finished, by closing these,
// before Close.
func (s *Server) Close(ctx context.Context) {
	s.once.Do(func() {
		s.draining.Store(true)
		s.endPolls()
		s.socket.stopAccepting()
		conns := s.open()
		readers, cancel := context.WithTimeout(ctx, readersEnd)
		s.awaitSubscriptions(readers, conns)
		cancel()
		var wg sync.WaitGroup
		for _, c := range conns {
			wg.Go(func() {
				flush, cancel := context.WithTimeout(ctx, flushTimeout)
				defer cancel()
				c.quiet(flush) // closing a connection drops what is not sent
				c.close(closeShutdown, "broker shutting down")
			})
		}
		wg.Wait()
		for _, c := range s.open() { // completed while the others were closed
			c.close(closeShutdown, "broker shutting down")
		}
		s.closeHTTP(ctx)
		close(s.closing)
		s.endLife()
		s.tasks.Wait()
		s.socket.close()
	})
}

func (s *Server) open() []*connection {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*connection, 0, len(s.conns))
	for c := range s.conns {
		all = append(all, c)
	}
	return all
}

func (s *Server) awaitSubscriptions(ctx context.Context, conns []*connection) {
	for _, c := range conns {
		if !poll(ctx, func() bool { return c.subscriptionCount() == 0 }) {
			return
		}
	}
}
