package relay

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"felix.dev/felix/broker/internal/access/downstream"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
)

// Config configures a Relay. Zero values select the documented defaults.
type Config struct {
	// Client returns the configuration of a tenant's upstream client, or an error if it has none. It is required.
	Client func(tenant string) (client.Config, error)
	// Self is a unique id of this relay, which is used to detect loops of relays. It is required.
	Self string
	// Proxy is set if the upstream is the broker's own cluster. Errors then refer to brokers instead of a relay.
	Proxy bool
	// Shard is the base configuration of every fed shard.
	Shard stream.Config
	// Gone is called when the relay stops serving a stream, before its subscriptions end. It must not block. Required.
	Gone func(*Stream)
	// Grown is called after a stream's shards or epochs changed. It must not block. If it is nil, the stream is closed
	// instead, and reopened on its next use.
	Grown func(*Stream)
	// Downstream tracks the relays below this one. If it is nil, the relay does not follow revocation lists.
	Downstream *downstream.Tracker

	// IdleTimeout is how long an unused feed, stream or upstream client stays open. The default is 1 minute.
	IdleTimeout time.Duration
	// HistoryReaders is how many subscribers may read history from upstream at once. Others wait. The default is 256,
	// or fewer with a small memory budget.
	HistoryReaders int
	// Backfill is how many older records the relay fetches when it starts to follow a shard, so that subscribers that
	// move from another relay find their offset in the tail ring. The default is 4096.
	Backfill int
	// RingBytes limits the total size of all tail rings. Once a second, the largest rings are shrunk to meet the limit.
	// The default is 4 GiB.
	RingBytes int64
	// MaxStreams limits the open streams. At the limit, opening another fails as overloaded. The default is 10000.
	MaxStreams int

	// Metrics and Log may be nil, which discards their output.
	Metrics *metrics.Metrics
	Log     *slog.Logger
}

// These are the defaults for unset fields of Config.
const (
	DefaultIdleTimeout    = time.Minute
	DefaultHistoryReaders = 256
	DefaultBackfill       = 4096
	DefaultMaxStreams     = 10000
	DefaultRingBytes      = 4 << 30
)

// Validate returns an error that lists every invalid field.
func (c *Config) Validate() error {
	var errs []error
	if c.Client == nil || c.Gone == nil || c.Self == "" {
		errs = append(errs, errors.New("relay: Client, Gone and Self are required"))
	}
	for name, v := range map[string]int64{
		"idle timeout": int64(c.IdleTimeout), "history readers": int64(c.HistoryReaders),
		"backfill": int64(c.Backfill), "streams": int64(c.MaxStreams), "ring bytes": c.RingBytes,
	} {
		if v < 0 {
			errs = append(errs, fmt.Errorf("relay: %s: %d is negative", name, v))
		}
	}
	return errors.Join(append(errs, c.Shard.Validate())...)
}

func (c *Config) setDefaults() error {
	c.IdleTimeout = cmp.Or(c.IdleTimeout, DefaultIdleTimeout)
	c.HistoryReaders = cmp.Or(c.HistoryReaders, ScaledHistoryReaders(c.Shard.Memory))
	c.Backfill = cmp.Or(c.Backfill, DefaultBackfill)
	c.RingBytes = cmp.Or(c.RingBytes, DefaultRingBytes)
	c.MaxStreams = cmp.Or(c.MaxStreams, DefaultMaxStreams)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		m, err := metrics.New(nil)
		if err != nil {
			return fmt.Errorf("relay: %w", err)
		}
		c.Metrics = m
	}
	return nil
}
