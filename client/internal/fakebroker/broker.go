package fakebroker

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/certs"
	"felix.dev/felix/internal/transport"
)

// Token is the only token that the broker accepts, unless Hooks.Auth overrides the response.
const Token = "fake-token"

// Hooks let a test override the broker's behaviour. A nil hook or a nil returned message selects the default.
type Hooks struct {
	// Auth returns the response to an auth message.
	Auth func(m *wire.Auth) wire.Message
	// Request returns the response to a request other than a publish or subscribe.
	Request func(m wire.Message) wire.Message
	// Subscribe returns a response to send instead of accepting the subscription.
	Subscribe func(m *wire.Subscribe) wire.Message
	// Publish intercepts a publish. If it returns false, the broker stores and acknowledges the batch.
	Publish func(p *Publish) bool
	// Events writes the frames that follow an event stream's hello. If it returns false, the broker delivers the stored
	// records.
	Events func(s *Sub) bool
	// Order runs before an event stream is opened, and can block to delay the opening. If it returns false, the stream
	// is opened but its hello frame is never completed.
	Order func(s *Sub) (hello bool)
}

// Config configures a Broker.
type Config struct {
	// Addr is the listen address. Defaults to a free port on 127.0.0.1.
	Addr string
	// TCP serves TCP instead of QUIC.
	TCP bool
	// Shards and Routing apply to every stream. Shards defaults to 1.
	Shards  uint32
	Routing wire.Routing
	// Flags and Features are advertised to clients. They default to those of a standalone broker with idempotent
	// producers.
	Flags    wire.Flags
	Features wire.Features
	// FeaturesHi is advertised too, although the broker implements none of those features.
	FeaturesHi wire.FeaturesHi
	Hooks      Hooks
	// Identity is the broker's certificate. Defaults to a new one. Reuse it to simulate a restart.
	Identity *Identity
	// Store contains the streams. Defaults to an empty one. Reuse it to simulate a restart.
	Store *Store
}

// Identity is a self-signed certificate for localhost and 127.0.0.1.
type Identity struct {
	cert  tls.Certificate
	Roots *x509.CertPool
}

// NewIdentity generates an Identity.
func NewIdentity() (*Identity, error) {
	template := &x509.Certificate{
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(24 * time.Hour),
		DNSNames:    []string{"localhost"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	pair, err := certs.Issue(template, nil, nil)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(pair.Cert)
	return &Identity{cert: pair.TLS(), Roots: roots}, nil
}

// PEM returns the certificate as the content of a CA file.
func (i *Identity) PEM() []byte {
	return certs.Encode(i.cert.Leaf)
}

// Broker is a running fake broker.
type Broker struct {
	cfg      Config
	endpoint *endpoint
	stop     context.CancelFunc
	ctx      context.Context
	running  sync.WaitGroup
	nextSub  atomic.Uint64

	// These counters are totals since Start.
	Conns   atomic.Int64 // accepted connections
	Auths   atomic.Int64 // auth messages
	Batches atomic.Int64 // publish frames

	mu    sync.Mutex
	conns map[transport.Conn]struct{} // guarded by mu
	subs  map[*Sub]struct{}           // guarded by mu
}

// Start returns a broker that is already listening. The caller must call Close or Kill.
func Start(cfg Config) (*Broker, error) {
	cfg.Shards = cmp.Or(cfg.Shards, 1)
	cfg.Flags = cmp.Or(cfg.Flags, wire.StandaloneFlags|wire.IdempotentFlags)
	cfg.Features = cmp.Or(cfg.Features, wire.StandaloneFeatures|wire.IdempotentFeatures)
	if cfg.Store == nil {
		cfg.Store = NewStore()
	}
	if cfg.Identity == nil {
		identity, err := NewIdentity()
		if err != nil {
			return nil, err
		}
		cfg.Identity = identity
	}
	endpoint, err := listen(&cfg)
	if err != nil {
		return nil, err
	}
	b := &Broker{cfg: cfg, endpoint: endpoint, conns: map[transport.Conn]struct{}{}, subs: map[*Sub]struct{}{}}
	b.ctx, b.stop = context.WithCancel(context.Background())
	b.running.Go(b.accept)
	return b, nil
}

// Addr returns the listen address.
func (b *Broker) Addr() string { return b.endpoint.Addr().String() }

// Port returns the listen port.
func (b *Broker) Port() int { return int(netip.MustParseAddrPort(b.Addr()).Port()) }

// Identity returns the broker's certificate.
func (b *Broker) Identity() *Identity { return b.cfg.Identity }

// Store returns the broker's streams.
func (b *Broker) Store() *Store { return b.cfg.Store }

// Close stops the broker and notifies its clients.
func (b *Broker) Close() error {
	b.stop()
	b.mu.Lock()
	for c := range b.conns {
		_ = c.CloseWithError(0, "shutting down") // fails only if the connection is already closed
	}
	b.mu.Unlock()
	err := errors.Join(b.endpoint.Close(), b.endpoint.release())
	b.cfg.Store.wake()
	b.running.Wait()
	return err
}

// Kill stops the broker without notifying its clients, as a crash does.
func (b *Broker) Kill() {
	b.endpoint.closeSockets() // close the sockets first, so that Close cannot notify clients
	_ = b.Close()
}

// Subs returns the active subscriptions.
func (b *Broker) Subs() []*Sub {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Keys(b.subs))
}

func (b *Broker) accept() {
	for {
		c, err := b.endpoint.Accept()
		if err != nil {
			return
		}
		b.Conns.Add(1)
		b.mu.Lock()
		b.conns[c] = struct{}{}
		b.mu.Unlock()
		b.running.Go(func() {
			b.serve(c)
			_ = c.CloseWithError(0, "shutting down") // Close may have missed a connection accepted while it ran
			b.mu.Lock()
			delete(b.conns, c)
			b.mu.Unlock()
		})
	}
}

func (b *Broker) serve(c transport.Conn) {
	var streams sync.WaitGroup
	defer streams.Wait()
	for {
		s, err := c.AcceptStream(b.ctx)
		if err != nil {
			return
		}
		streams.Go(func() {
			(&session{b: b, conn: c, s: s, streams: &streams}).serve()
		})
	}
}
