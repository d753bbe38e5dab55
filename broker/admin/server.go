package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/net/netutil"
	"golang.org/x/time/rate"
)

// Config configures a Server.
type Config struct {
	// Streams, Subscriptions and Authorizer are required unless HealthOnly is set.
	Streams       Streams
	Subscriptions Subscriptions
	Authorizer    Authorizer
	// Cluster is nil for a standalone broker.
	Cluster Cluster
	// Placement is nil for a standalone broker.
	Placement Placement
	// Upgrades is nil for a relay.
	Upgrades Upgrades
	// Backups is nil for a relay.
	Backups Backups
	// Consistency is nil unless the broker is a cluster member.
	Consistency Consistency
	// ClusterSubscriptions is nil unless the broker is a cluster member.
	ClusterSubscriptions ClusterSubscriptions
	// ConsumerGroups is nil on a relay, which lists no groups.
	ConsumerGroups ConsumerGroups
	// GroupManager is nil on a relay.
	GroupManager GroupManager
	// Revocations is nil on a relay. Only the broker implements it.
	Revocations revocationStore
	// SignOuts is like Revocations, which it requires.
	SignOuts signOutStore
	// HealthOnly serves only /healthz, /readyz and /metrics, for a port that probes reach without TLS.
	HealthOnly bool
	// Console serves the files under /ui/, without authentication. Optional.
	Console http.Handler
	// Records serves the HTTP data API. Optional.
	Records Records
	// Gatherer provides the metrics for /metrics. Required.
	Gatherer prometheus.Gatherer
	// Readiness returns the readiness checks and must not block. If nil, the server is always ready.
	Readiness func(ctx context.Context) []Check
	// Problems returns the response of GET /v1/problems, and must not block. Optional.
	Problems func() ProblemList
	// Liveness, if set, returns an error when the process should be restarted.
	Liveness func() error
	// TLS enables HTTPS if set. A verified client certificate with OperatorURI has full access.
	TLS *tls.Config
	// VerifyClient, if set, verifies a connection's certificates in place of the TLS handshake. It returns their chains
	// to the CAs that may issue OperatorURI, if there are any. If it returns an error, the connection cannot use a token.
	VerifyClient func(certificates []*x509.Certificate) (privileged [][]*x509.Certificate, tokenErr error)
	// MaxBodyBytes limits a JSON request body. A larger body is rejected with status 413. Defaults to 1 MiB.
	MaxBodyBytes int64
	// MaxConnections limits open connections; further ones wait to be accepted. One IP address may use a quarter of the
	// limit, and its further connections are closed. Defaults to 256.
	MaxConnections int
	// ShutdownTimeout is how long a stopping server waits for requests before it aborts them. Defaults to 5 s.
	ShutdownTimeout time.Duration
	// OnRejected, if set, is called for each management request that fails before or at its permission check.
	OnRejected func()
	// Log receives an audit line for each management request, and internal errors. If nil, nothing is logged.
	Log *slog.Logger
}

// Validate returns all configuration errors.
func (c Config) Validate() error {
	var errs []error
	for _, required := range []struct {
		name    string
		missing bool
	}{
		{"streams", c.Streams == nil && !c.HealthOnly},
		{"subscriptions", c.Subscriptions == nil && !c.HealthOnly},
		{"authorizer", c.Authorizer == nil && !c.HealthOnly},
		{"metrics gatherer", c.Gatherer == nil},
	} {
		if required.missing {
			errs = append(errs, errors.New("admin: no "+required.name))
		}
	}
	if c.MaxBodyBytes < 0 || c.MaxConnections < 0 || c.ShutdownTimeout < 0 {
		errs = append(errs, errors.New("admin: a limit is negative"))
	}
	return errors.Join(errs...)
}

// Limits for each HTTP connection; see http.Server. The timeouts are short because most messages are small.
const (
	readHeaderTimeout = 5 * time.Second
	readTimeout       = 10 * time.Second
	writeTimeout      = 30 * time.Second
	idleTimeout       = 60 * time.Second
	maxHeaderBytes    = 96 << 10 // large enough for the longest token

	// perAddressDivisor divides MaxConnections to give the limit for one IP address.
	perAddressDivisor = 4
)

// Server serves the admin API.
type Server struct {
	cfg     Config
	handler http.Handler
	copies  *copyTracker

	omittedSignOuts rate.Sometimes // limits a warning
}

// New validates cfg and returns a Server.
func New(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.MaxBodyBytes = cmp.Or(cfg.MaxBodyBytes, 1<<20)
	cfg.MaxConnections = cmp.Or(cfg.MaxConnections, 256)
	cfg.ShutdownTimeout = cmp.Or(cfg.ShutdownTimeout, 5*time.Second)
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s := &Server{cfg: cfg, copies: newCopyTracker(), omittedSignOuts: rate.Sometimes{Interval: time.Minute}}
	s.handler = s.verifyingCertificates(s.routes())
	return s, nil
}

// Handler returns the server's HTTP handler. Unlike Serve, it applies no connection limits or timeouts.
func (s *Server) Handler() http.Handler { return s.handler }

// Serve serves requests until ctx ends. It then closes the listener and waits for requests in flight. It returns nil
// after a graceful shutdown.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	srv := &http.Server{
		Handler:           s.handler,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		TLSConfig:         s.cfg.TLS,
		ErrorLog:          slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug),
		// Requests in flight outlive ctx by up to ShutdownTimeout.
		BaseContext: func(net.Listener) context.Context {
			return context.WithValue(context.WithoutCancel(ctx), servingKey{}, ctx)
		},
	}
	srv.ConnContext = withClientCheck
	unused := newUnusedConns()
	srv.ConnState = unused.track
	limited := netutil.LimitListener(limitAddresses(ln, max(1, s.cfg.MaxConnections/perAddressDivisor)), s.cfg.MaxConnections)
	served := make(chan error, 1)
	go func() {
		if s.cfg.TLS != nil {
			served <- srv.ServeTLS(limited, "", "")
		} else {
			served <- srv.Serve(limited)
		}
	}()
	select {
	case err := <-served:
		return errors.Join(err, srv.Close())
	case <-ctx.Done():
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.ShutdownTimeout)
	defer cancel()
	unused.closeAll()
	err := srv.Shutdown(stop)
	if err != nil {
		err = errors.Join(err, srv.Close())
	}
	if serr := <-served; !errors.Is(serr, http.ErrServerClosed) {
		err = errors.Join(err, serr)
	}
	return err
}
