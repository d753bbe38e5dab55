package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"felix.dev/felix/broker/metrics"
)

// Config configures a Forwarder. A zero value selects the default.
type Config struct {
	// Self is the node id of this broker.
	Self string
	// Table locates shards. Required.
	Table Table
	// Dial connects to the Receiver of a node, usually through peer.Transport.Dial with KindForward. Required.
	Dial func(ctx context.Context, node string) (net.Conn, error)

	// HoldTime is how long a publish is held, waiting for its shard to have an owner. Defaults to 2 s. MaxHeld limits
	// the number of held publishes. Defaults to 1024.
	HoldTime time.Duration
	MaxHeld  int
	// AnswerTimeout limits the total time from first holding or forwarding a publish to its result. Defaults to 8 s.
	AnswerTimeout time.Duration
	// SilenceTimeout closes a connection with publishes in flight if the owner ignores even pings. Defaults to 1.5 s.
	SilenceTimeout time.Duration
	// DialTimeout limits one connection attempt. Defaults to 1 s.
	DialTimeout time.Duration
	// IdleTimeout is how long a connection stays open without publishes. Defaults to 1 min.
	IdleTimeout time.Duration

	// ShardBytes and ShardEntries limit a shard's queued and forwarded publishes. The defaults are 64 MiB and 65536.
	// OwnerBytes and OwnerEntries limit the publishes in flight to one broker. The defaults are 64 MiB and 32768.
	// WindowBytes and WindowEntries limit the publishes in flight for one shard. The defaults are 2 MiB and 2048. A
	// publish that exceeds a limit is sent alone.
	ShardBytes, OwnerBytes, WindowBytes       int64
	ShardEntries, OwnerEntries, WindowEntries int

	// Metrics receives the forwarder's counters. If it is nil, they are not exported.
	Metrics *metrics.Metrics
	// Log receives the forwarder's log messages. If it is nil, they are discarded.
	Log *slog.Logger
}

// Validate reports all problems of the configuration.
func (c *Config) Validate() error {
	var errs []error
	if c.Table == nil {
		errs = append(errs, errors.New("route: routing table is required"))
	}
	if c.Dial == nil {
		errs = append(errs, errors.New("route: dialer is required"))
	}
	for name, v := range map[string]int64{
		"hold time": int64(c.HoldTime), "held publishes": int64(c.MaxHeld), "response timeout": int64(c.AnswerTimeout),
		"silence timeout": int64(c.SilenceTimeout), "dial timeout": int64(c.DialTimeout), "idle timeout": int64(c.IdleTimeout),
		"bytes per shard": c.ShardBytes, "bytes per owner": c.OwnerBytes, "window bytes": c.WindowBytes,
		"entries per shard": int64(c.ShardEntries), "entries per owner": int64(c.OwnerEntries),
		"window entries": int64(c.WindowEntries),
	} {
		if v < 0 {
			errs = append(errs, fmt.Errorf("route: %s: %d is negative", name, v))
		}
	}
	return errors.Join(errs...)
}

func (c *Config) setDefaults() {
	c.HoldTime = cmp.Or(c.HoldTime, 2*time.Second)
	c.MaxHeld = cmp.Or(c.MaxHeld, 1024)
	c.AnswerTimeout = cmp.Or(c.AnswerTimeout, 8*time.Second)
	c.SilenceTimeout = cmp.Or(c.SilenceTimeout, 1500*time.Millisecond)
	c.DialTimeout = cmp.Or(c.DialTimeout, time.Second)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, time.Minute)
	c.ShardBytes = cmp.Or(c.ShardBytes, 64<<20)
	c.ShardEntries = cmp.Or(c.ShardEntries, 65536)
	c.OwnerBytes = cmp.Or(c.OwnerBytes, 64<<20)
	c.OwnerEntries = cmp.Or(c.OwnerEntries, 32768)
	c.WindowBytes = cmp.Or(c.WindowBytes, 2<<20)
	c.WindowEntries = cmp.Or(c.WindowEntries, 2048)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
}
