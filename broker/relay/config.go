package relay

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
)

// Config is what a Relay is made with. Zero values are the defaults in brackets.
type Config struct {
	// Client is how upstream is reached for a tenant; an error says that it cannot be.
	// Required.
	Client func(tenant string) (client.Config, error)
	// Self names this relay among all that there are, so that those that are each other's
	// upstream find out. Required.
	Self string
	// Shard is what all shards have in common.
	Shard stream.Config
	// Gone is told of a stream that is not served any more, before its readers are. It
	// must not block. Required.
	Gone func(*Stream)
	// Grown is called after shards were added to a stream. It must not block. If it is nil,
	// the stream is closed instead, and reopened on its next use.
	Grown func(*Stream)

	// IdleTimeout is how long what nobody uses is kept (1 min).
	IdleTimeout time.Duration
	// HistoryReaders bounds how many readers read from upstream themselves at a time (256).
	HistoryReaders int
	// Backfill is how many records below the readable end a shard begins with, so that
	// readers who come from another relay find their place in the ring (4096).
	Backfill int
	// RingBytes bounds what the rings of all shards hold together, looked at each second
	// (4 GiB).
	RingBytes int64
	// MaxStreams bounds the streams that are open at a time (10000).
	MaxStreams int

	// Metrics to update; nil: they count for nobody. Log; nil: none.
	Metrics *metrics.Metrics
	Log     *slog.Logger
}

// Defaults of Config.
const (
	DefaultIdleTimeout    = time.Minute
	DefaultHistoryReaders = 256
	DefaultBackfill       = 4096
	DefaultMaxStreams     = 10000
	DefaultRingBytes      = 4 << 30
)

// Validate reports every problem at once.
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
	c.HistoryReaders = cmp.Or(c.HistoryReaders, DefaultHistoryReaders)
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
