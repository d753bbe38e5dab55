package broker

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"runtime/debug"
	"time"

	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
)

// Relay makes a broker that keeps no records: it serves those of upstream.
type Relay struct {
	Upstream Upstream `json:"upstream,omitzero"`
	// Pool are the client addresses of relays that serve the same upstream: clients learn
	// them, and are sent there when this one shuts down. PoolSRV is a DNS name instead that
	// has them as SRV records, like "_quic._udp.NAME-brokers.NAMESPACE.svc" (none).
	Pool    []string `json:"pool,omitempty"`
	PoolSRV string   `json:"pool_srv,omitempty"`
	// IdleTimeout, HistoryReaders and Backfill are those of relay.Config (1 min, 256, 4096).
	IdleTimeout    Duration `json:"idle_timeout,omitzero"`
	HistoryReaders int      `json:"history_readers,omitempty"`
	Backfill       int      `json:"backfill,omitempty"`
	// RingBytes bounds what the rings of all shards hold together (half of GOMEMLIMIT, and
	// 4 GiB without one).
	RingBytes int64 `json:"ring_bytes,omitempty"`
}

// Upstream is where a relay's records are, and how it gets there.
type Upstream struct {
	// Addrs are its client addresses, tried in this order. Required.
	Addrs []string `json:"addrs,omitempty"`
	// Transport is "quic", "tcp" or "auto" ("quic").
	Transport client.Transport `json:"transport,omitempty"`
	// CAFile has the certificates that it is trusted by (those of the system), ServerName
	// is the name in its certificate, if that is not the one in the address.
	CAFile     string `json:"ca_file,omitempty"`
	ServerName string `json:"server_name,omitempty"`
	// CertFile and KeyFile are the client certificate for an upstream that requires one.
	CertFile string `json:"cert_file,omitempty"`
	KeyFile  string `json:"key_file,omitempty"`
	// TokenFile has the relay's token there, for all tenants, as ServiceAccounts have one;
	// Tokens has one for each tenant and wins. One of the two is required.
	TokenFile string            `json:"token_file,omitempty"`
	Tokens    map[string]string `json:"tokens,omitempty"`
}

// pooled says that other relays may be known.
func (r *Relay) pooled() bool { return r != nil && (len(r.Pool) > 0 || r.PoolSRV != "") }

// withDefaults is a copy with what is not set filled in; nil of nil.
func (r *Relay) withDefaults() *Relay {
	if r == nil {
		return nil
	}
	own := *r
	own.IdleTimeout = cmp.Or(r.IdleTimeout, Duration(relay.DefaultIdleTimeout))
	own.HistoryReaders = cmp.Or(r.HistoryReaders, relay.DefaultHistoryReaders)
	own.RingBytes = cmp.Or(r.RingBytes, defaultRingBytes())
	own.Backfill = cmp.Or(r.Backfill, relay.DefaultBackfill)
	return &own
}

func defaultRingBytes() int64 {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 { // it only asks
		return limit / 2
	}
	return relay.DefaultRingBytes
}

// validate reports every problem at once; c has its defaults.
func (r *Relay) validate(c *Config) error {
	var errs []error
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf("broker: relay: "+format, args...)) }
	if c.Cluster != nil || c.Dev {
		fail("a relay cannot be a cluster member or run in development mode")
	}
	u := &r.Upstream
	if (u.CertFile == "") != (u.KeyFile == "") {
		fail("upstream: cert_file and key_file must be set together")
	}
	if u.TokenFile == "" && len(u.Tokens) == 0 {
		fail("upstream: token_file or tokens is required")
	}
	for tenant, file := range u.Tokens {
		if tenant == "" || file == "" {
			fail("upstream: tokens: file %q for tenant %q: both are required", file, tenant)
		}
	}
	if err := u.Transport.Validate(); err != nil {
		fail("upstream: %w", err)
	} else if cfg, err := u.client("tenant", c); err == nil {
		if err := cfg.Validate(); err != nil {
			fail("upstream: %w", err)
		}
	}
	for _, addr := range r.Pool {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			fail("pool: %w", err)
		}
	}
	if len(r.Pool) > 0 && r.PoolSRV != "" {
		fail("pool and pool_srv are mutually exclusive")
	}
	if r.IdleTimeout < 0 || r.HistoryReaders < 0 || r.Backfill < 0 || r.RingBytes < 0 {
		fail("idle_timeout, history_readers, backfill and ring_bytes must not be negative")
	}
	if c.Streams.OnFull == stream.Block.String() {
		fail("streams: on_full Block cannot apply backpressure to upstream publishers: use DropNew or CatchUp")
	}
	return errors.Join(errs...)
}

var errNoToken = errors.New("the relay has no token for the tenant")

// client is how upstream is reached for a tenant.
func (u *Upstream) client(tenant string, c *Config) (client.Config, error) {
	file := u.TokenFile
	if own := u.Tokens[tenant]; own != "" {
		file = own
	}
	cfg := client.Config{
		Addrs: u.Addrs, Tenant: tenant, TokenFile: file, CAFile: u.CAFile, ServerName: u.ServerName,
		CertFile: u.CertFile, KeyFile: u.KeyFile, Transport: u.Transport, Network: c.Network,
		// A publisher is told by his own client before he is by a relay that waits for upstream.
		PublishTimeout: relayPublishTimeout, RequestTimeout: relayRequestTimeout, Log: c.Log,
	}
	if file == "" {
		if len(u.Tokens) == 0 {
			return cfg, nil
		}
		return cfg, errNoToken
	}
	return cfg, nil
}

const (
	relayPublishTimeout = 20 * time.Second
	relayRequestTimeout = 6 * time.Second
)
