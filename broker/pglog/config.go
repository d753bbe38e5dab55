package pglog

import (
	"log/slog"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
)

// Config is what the databases of a broker have in common. Zero values are the defaults in
// brackets.
type Config struct {
	// PollInterval is how often a stream is looked at without a hint, and how often the
	// database and its DSN file are (5s).
	PollInterval time.Duration
	// StatementTimeout bounds every statement (10s).
	StatementTimeout time.Duration
	// MaxConns bounds the connections to one database, beside the listener's (8); at least
	// MinConns.
	MaxConns int
	// CacheBytes bounds what is kept of pages of history, for each database (16 MiB).
	CacheBytes int64
	// NoListen leaves the hints out: everything comes by the poll.
	NoListen bool

	Metrics *metrics.Postgres // nil: nothing is counted
	Log     *slog.Logger      // nil: none
	// Jitter returns a number in [0,1) that spreads polls. Defaults to math/rand.
	Jitter func() float64
}

func (c *Config) setDefaults() {
	if c.PollInterval == 0 {
		c.PollInterval = 5 * time.Second
	}
	if c.StatementTimeout == 0 {
		c.StatementTimeout = 10 * time.Second
	}
	if c.MaxConns == 0 {
		c.MaxConns = 8
	}
	c.MaxConns = max(c.MaxConns, MinConns)
	if c.CacheBytes == 0 {
		c.CacheBytes = 16 << 20
	}
	if c.Metrics == nil {
		c.Metrics = metrics.NewPostgres()
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Jitter == nil {
		c.Jitter = rand.Float64
	}
}

// WithDefaults is the configuration with what is not set filled in.
func (c Config) WithDefaults() Config {
	c.setDefaults()
	return c
}

// StreamConfig is one stream.
type StreamConfig struct {
	// DSNFile holds the connection string of the database. It is read again while the
	// stream is served.
	DSNFile string
	// Stream is its name in the database.
	Stream string
	// First is the first offset of this incarnation: what lies below was another's.
	First uint64
	// Shard is how the shard is to be.
	Shard stream.Config
	// MaxBytes and MaxAge bound what is kept; zero: no bound.
	MaxBytes int64
	MaxAge   time.Duration
	// Opened is called once, when there is a shard. It must not block.
	Opened func()
}
