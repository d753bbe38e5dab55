package server

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/udp"
	"felix.dev/felix/internal/transport"
)

const (
	// keepShards is how many shards of one connection are remembered before those that
	// hold nothing are forgotten.
	keepShards = 256
	// shardShare is the part of a stream's unanswered publishes that one shard may have:
	// those to others go on if it is stuck.
	shardShare = 4
	// earlyStreams bounds the streams that a connection opens before one of them has
	// authenticated, in multiples of those that are read meanwhile: each costs some
	// kilobytes, and one frame opens thousands.
	earlyStreams = 16
	// crowdedShare is the part of the time to authenticate that a newcomer has while
	// most places are taken, so that strangers cannot keep them from those who would.
	crowdedShare = 10
)

// connection is one client connection and everything on it.
type connection struct {
	srv    *Server
	link   transport.Conn  // nil for an HTTP request
	abort  func()          // ends an HTTP request
	ctx    context.Context // of the link or request
	id     uint64
	remote string
	peer   *peerBroker // nil for a client

	ingress  *budget       // publishes that have arrived, and small ones on their way
	arriving *budget       // large frames on their way
	path     udp.PathWatch // of whoever runs Server.watchPaths

	// order ranks connections by age, also across brokers as far as their clocks agree.
	order       uint64
	requests    requestBudgets
	multiplexed atomic.Int32 // streams

	authenticated chan struct{} // closed when the first stream has
	authOnce      sync.Once
	// unauthenticated has a token for each stream that is read before that, and early
	// counts those that were opened.
	unauthenticated chan struct{}
	early           atomic.Int64

	mu      sync.Mutex
	budgets map[stream.Place]*shardLimiter
	subs    int          // subscriptions, those being set up included
	egress  *egress.Conn // nil until the first subscription
	// principals are the recent authentications, newest first. The slice is replaced, never modified.
	principals  []*auth.Principal
	subscribers map[*subscriber]struct{}

	tenants []*tenant // whose limits the connection counts against; guarded by tenants.mu

	tasks sync.WaitGroup // sessions, and subscriptions until their end was reported
}

func newConnection(s *Server, link transport.Conn) *connection {
	return &connection{
		srv: s, link: link, ctx: link.Context(), id: s.connections.Add(1), remote: link.RemoteAddr().String(),
		order:           uint64(time.Now().UnixNano()),
		requests:        newRequestBudgets(requestBytes / 4),
		ingress:         newBudget(s.cfg.ConnectionIngressBytes),
		arriving:        newBudget(s.cfg.ConnectionIngressBytes),
		authenticated:   make(chan struct{}),
		unauthenticated: make(chan struct{}, s.cfg.MaxUnauthenticated),
		budgets:         make(map[stream.Place]*shardLimiter),
	}
}

// start serves the connection, and calls done when it has closed and released its resources.
func (c *connection) start(done func()) {
	timeout := c.srv.cfg.AuthTimeout
	if c.srv.connLimiter.crowded() {
		timeout /= crowdedShare
	}
	deadline := time.AfterFunc(timeout, c.authTimeout)
	c.link.HandleStreams(c.accept, func() {
		deadline.Stop()
		c.tasks.Wait()
		c.leaveTenants()
		c.srv.windows.forget(c.link)
		done()
	})
}

// accept starts the session of a stream. Before authentication, only MaxUnauthenticated
// streams are read at a time.
func (c *connection) accept(in transport.ReceiveStream, out transport.SendStream) {
	select {
	case <-c.authenticated:
	default:
		if excess := c.early.Add(1) - int64(earlyStreams*c.srv.cfg.MaxUnauthenticated); excess > 0 {
			if excess == 1 {
				c.srv.m.Sessions.Rejected.With(metrics.RejectProtocol).Inc()
				c.close(closeUnauthenticated, "too many streams before authentication")
			}
			return
		}
	}
	c.tasks.Go(func() {
		leave, ok := c.enter()
		if !ok {
			return
		}
		defer leave()
		newSession(c, in, out, uint64(in.StreamID())).run()
	})
}

// enter waits until one more stream may be read; leave ends that. It is false if the
// connection is gone.
func (c *connection) enter() (leave func(), ok bool) {
	early := false
	select {
	case <-c.authenticated:
	default:
		select {
		case c.unauthenticated <- struct{}{}:
			early = true
		case <-c.authenticated:
		case <-c.ctx.Done():
			return nil, false
		}
	}
	c.srv.streamsOpen.Add(1)
	return func() {
		c.srv.streamsOpen.Add(-1)
		if early {
			<-c.unauthenticated
		}
	}, true
}

func (c *connection) authTimeout() {
	select {
	case <-c.authenticated:
	default:
		c.srv.m.Sessions.Rejected.With(metrics.RejectAuthTimeout).Inc()
		c.close(closeAuthTimeout, "authentication timeout")
	}
}

// authenticate lifts what an unauthenticated connection is held to.
func (c *connection) authenticate() {
	c.authOnce.Do(func() {
		c.srv.windows.open(c.link)
		close(c.authenticated)
	})
}

func (c *connection) close(code quic.ApplicationErrorCode, text string) {
	if c.link == nil {
		c.abort()
		return
	}
	if err := c.link.CloseWithError(code, text); err != nil {
		c.srv.log.Debug("connection was already closed", slog.String("remote", c.remote), slog.Any("error", err))
	}
}

// shardLimiter limits the publishes in flight to one shard.
type shardLimiter struct {
	own *budget // of the connection
	all *budget // of all of them
}

// shardLimiter returns the limiter for a shard.
func (c *connection) shardLimiter(p stream.Place) *shardLimiter {
	all := c.srv.shards.budget(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.budgets[p]; b != nil {
		return b
	}
	if len(c.budgets) >= keepShards {
		for k, b := range c.budgets {
			if b.own.idle() {
				delete(c.budgets, k)
			}
		}
	}
	b := &shardLimiter{own: newShardBudget(c.srv.cfg.ShardIngressBytes, c.srv.cfg.MaxUnanswered/shardShare), all: all}
	c.budgets[p] = b
	return b
}

// addSubscription takes one of the connection's subscriptions; the place is given
// back by removeSubscription. The engine's handle comes with it.
func (c *connection) addSubscription() (*egress.Conn, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subs >= c.srv.cfg.MaxSubscriptions {
		return nil, false
	}
	c.subs++
	if c.egress == nil {
		c.egress = c.srv.cfg.Egress.NewConn(c.id)
	}
	return c.egress, true
}

func (c *connection) removeSubscription() {
	c.mu.Lock()
	c.subs--
	c.mu.Unlock()
}

func (c *connection) subscriptionCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subs
}

// quiet waits until QUIC sends nothing any more, or for ctx. There is no notice of
// what was delivered, so that this is the sign that all it was given is out.
func (c *connection) quiet(ctx context.Context) {
	if c.link == nil { // an HTTP request ends once its response is written
		select {
		case <-c.ctx.Done():
		case <-ctx.Done():
		}
		return
	}
	tick := time.NewTicker(c.srv.cfg.quietFor)
	defer tick.Stop()
	for last := c.link.BytesSent(); ; {
		select {
		case <-c.ctx.Done():
			return
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := c.link.BytesSent()
		if now == last {
			return
		}
		last = now
	}
}

// principalLabel is how a subscription's owner is named to people.
func principalLabel(tenant, subject string) string {
	return strings.Join([]string{tenant, subject}, "/")
}
