package pglog

import (
	"cmp"
	"log/slog"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/background"
)

// Config applies to all databases of a broker. Zero values select the defaults.
type Config struct {
	// PollInterval is how often each stream is read if no notification arrives, and how often the database and its DSN
	// file are checked. Defaults to 5s.
	PollInterval time.Duration
	// StatementTimeout is the statement_timeout of pooled connections: PostgreSQL cancels a statement that runs longer.
	// It also limits how long a publish retries on a locked stream. Defaults to 10s.
	StatementTimeout time.Duration
	// MaxConns limits the connections to one database, excluding the LISTEN connection. Defaults to 8. A value below
	// MinConns is raised to MinConns.
	MaxConns int
	// CacheBytes limits each database's cache of history pages. Beyond it, pages are evicted. Defaults to 16 MiB.
	CacheBytes int64
	// NoListen disables LISTEN, so that only polling finds new records.
	NoListen bool

	Metrics *metrics.Postgres // optional
	Log     *slog.Logger      // optional
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker
	// Jitter returns a number in [0,1) that randomizes poll intervals. Defaults to math/rand.
	Jitter func() float64
}

func (c *Config) setDefaults() {
	c.PollInterval = cmp.Or(c.PollInterval, 5*time.Second)
	c.StatementTimeout = cmp.Or(c.StatementTimeout, 10*time.Second)
	c.MaxConns = cmp.Or(c.MaxConns, 8)
	c.MaxConns = max(c.MaxConns, MinConns)
	c.CacheBytes = cmp.Or(c.CacheBytes, 16<<20)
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

// WithDefaults returns c with defaults applied.
func (c Config) WithDefaults() Config {
	c.setDefaults()
	return c
}

// StreamConfig configures one stream.
type StreamConfig struct {
	// DSNFile is the file with the database's connection string. It is reloaded while the stream is open.
	DSNFile string
	// Stream is the stream's name in the database.
	Stream string
	// First is the stream's first offset. Lower offsets belong to deleted streams of the same name.
	First uint64
	// Shard configures the stream's only shard.
	Shard stream.Config
	// MaxBytes and MaxAge are the retention limits. Zero means unlimited.
	MaxBytes int64
	MaxAge   time.Duration
	// Opened, if set, is called once when the shard has been created. It must not block.
	Opened func()
}
