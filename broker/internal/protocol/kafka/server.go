package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport/deadpeer"
)

// acceptRetry is the delay after a temporary accept error, such as a lack of file descriptors.
const acceptRetry = 50 * time.Millisecond

// Backend is the broker's part of the listener's dependencies.
type Backend struct {
	// Anonymous is the principal of connections that skip SASL. If it is nil, SASL is required.
	Anonymous *auth.Principal
	// Topics lists and changes streams. Required.
	Topics Topics
	// LogSizes returns, for each stream, the bytes of this broker's logs by shard. It adds the shards that are served by
	// the brokers that this one represents. Required.
	LogSizes func(ctx context.Context, names []catalog.Name, represents func(node string) bool) []map[uint32]int64
	// Cluster is nil on a standalone broker and on a relay.
	Cluster Cluster
	// CompactsTopics reports whether a compact cleanup.policy enables compaction on a new or an existing topic. It may be nil.
	CompactsTopics func(existing bool) bool
	// MaxMinInSync returns the highest min.insync.replicas that a topic may be given, or false if there is no limit. It
	// may be nil.
	MaxMinInSync func(ctx context.Context, durability catalog.Durability) (int, bool)
	// TopicConfig returns StreamSpec.TopicConfig of a stream in use, without blocking. It may be nil.
	TopicConfig func(stream.Name) string
}

// Config configures a Server.
type Config struct {
	Backend

	// Advertise is the host:port that clients receive for this broker. If it is empty, each client receives the address
	// that it connected to.
	Advertise string
	// AutoCreateTopics lets Metadata requests create missing topics.
	AutoCreateTopics bool
	// FetchCompression selects the clients that receive stored batches compressed. Defaults to FetchCompressionAuto.
	FetchCompression string
	// FollowerFetching lets a replica in a consumer's rack serve it.
	FollowerFetching bool
	// DefaultRetention is the default of retention.ms, or 0 for no limit.
	DefaultRetention time.Duration
	// DefaultRouting is the default of felix.routing.
	DefaultRouting wire.Routing
	// TLS is nil for plaintext.
	TLS *tls.Config
	// Admit is called for each new connection, which is closed if Admit fails. The context ends with the connection.
	Admit func(context.Context, net.Addr) error
	// Crowded reports whether connection slots are scarce. New connections then have less time to authenticate.
	Crowded func() bool
	// WriteTimeout is how long a client may take to read a response.
	WriteTimeout time.Duration
}

// Server serves Kafka clients on one port. The service shuts its connections down.
type Server struct {
	cfg    Config
	svc    *service.Service
	socket net.Listener

	maxReaderBytes  *memory.Share
	maxWideBytes    *memory.Share
	maxRequestBytes *memory.Share
	maxListBytes    *memory.Share
	batches         *batchCache
	sessions        *sessionCache
	topicHints      topicHints
	rejections      recentRejections
	closures        recentRejections
}

// NewServer returns a server that owns socket.
func NewServer(svc *service.Service, socket net.Listener, cfg *Config) *Server {
	return &Server{
		cfg: *cfg, svc: svc, socket: socket, batches: newBatchCache(svc.Memory),
		sessions:        newSessionCache(svc.Memory, &svc.Metrics.Kafka),
		maxRequestBytes: svc.Memory.Share(maxProduceBytes, 8).AtLeast(wire.MaxPayload + maxRequestBytes),
		maxWideBytes:    svc.Memory.Share(maxWideBytes, 4*decodingFactor).AtLeast(maxRequestBytes),
		maxReaderBytes:  svc.Memory.Share(maxReaderBytes, 8),
		maxListBytes:    svc.Memory.Share(maxListBytes, 8).AtLeast(minListBytes),
	}
}

// Close releases the server's resources. All connections must have ended.
func (s *Server) Close() {
	s.StopAccepting()
	s.batches.close()
}

// Addr returns the bound address.
func (s *Server) Addr() net.Addr { return s.socket.Addr() }

// Serve accepts connections. It returns nil after StopAccepting.
func (s *Server) Serve() error {
	for {
		raw, err := s.socket.Accept()
		var temporary interface{ Temporary() bool }
		switch {
		case err == nil:
			s.accept(raw)
		case errors.Is(err, net.ErrClosed):
			return nil
		case errors.As(err, &temporary) && temporary.Temporary():
			time.Sleep(acceptRetry)
		default:
			return err
		}
	}
}

// StopAccepting closes the port. Open connections continue.
func (s *Server) StopAccepting() {
	_ = s.socket.Close() // fails only if the socket is already closed
}

func (s *Server) accept(raw net.Conn) {
	c := newConn(s, raw)
	err := s.cfg.Admit(c.ctx, raw.RemoteAddr())
	if err == nil {
		c.client, err = s.svc.Connect(c.ctx, raw.RemoteAddr().String(), c)
	}
	if err != nil { // the protocol has no way to report a refused connection
		c.abort()
		return
	}
	context.AfterFunc(c.ctx, deadpeer.Watch(raw, c.abort))
	s.svc.Go(c.serve)
}
