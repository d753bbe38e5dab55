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

	// HoldTime is how long a publish is held while its shard has no usable owner. Defaults to 2 s. MaxHeld limits the
	// held publishes of all shards. Defaults to 1024. A publish beyond either limit fails as shard_unavailable.
	HoldTime time.Duration
	MaxHeld  int
	// AnswerTimeout limits the time from first queuing a publish to its result. The publish then fails, with an unknown
	// outcome if it may have been written. Defaults to 8 s.
	AnswerTimeout time.Duration
	// SilenceTimeout is how long an owner may send no response, even to pings, while publishes are in flight. The
	// forwarder then closes the connection. Defaults to 1.5 s.
	SilenceTimeout time.Duration
	// DialTimeout limits one connection attempt. Defaults to 1 s.
	DialTimeout time.Duration
	// Grace, if set, returns the time to add to SilenceTimeout, DialTimeout and the AnswerTimeout of a forwarded publish
	// while this broker or the given one lacks CPU. It must not block.
	Grace func(node string) time.Duration
	// IdleTimeout is how long a connection stays open without publishes. Defaults to 1 min.
	IdleTimeout time.Duration

	// ShardBytes (64 MiB by default) and ShardEntries (65536) limit a shard's queued and forwarded publishes. Further
	// publishes fail as overloaded. OwnerBytes (64 MiB) and OwnerEntries (32768) limit the publishes in flight to one
	// broker, and WindowBytes (2 MiB) and WindowEntries (2048) those for one shard. Further publishes wait. A single
	// publish that is larger than a byte limit is sent alone.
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
	if c.Grace == nil {
		c.Grace = func(string) time.Duration { return 0 }
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
}
