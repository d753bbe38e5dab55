package pglog

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/time/rate"
)

// connectTimeout limits the connection attempt to each address, unless the DSN sets connect_timeout.
const connectTimeout = 10 * time.Second

// pool is the connections that one text of the DSN file gives.
type pool struct {
	*pgxpool.Pool

	version atomic.Int32 // of the schema, when it was last read
	// checkTimeout allows for an attempt at each host and for the statements.
	checkTimeout time.Duration
	resets       rate.Sometimes
	// What may wait for long in the database leaves some connections to the tailers and to
	// who looks after it: pages of history, publishes to streams that transactions hold, and
	// retention are each in a share.
	history, writes, upkeep share
}

// share is a part of the connections.
type share chan struct{}

// enter waits for a place in it; leave gives it back.
func (s share) enter(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s share) leave() { <-s }

// MinConns is the least that a database can be served with: one for each share, and one.
const MinConns = 4

func (c *Config) shares() (history, writes, upkeep int) {
	return max(1, c.MaxConns/4), max(1, (c.MaxConns-2)/2), 1
}

// newPool connects to nobody yet.
func (c *Config) newPool(src source) (*pool, error) {
	cfg, err := src.config()
	if err != nil {
		return nil, err
	}
	cfg.MaxConns = int32(c.MaxConns)
	cfg.MinConns, cfg.MinIdleConns = 0, 0
	cfg.MaxConnIdleTime = 5 * time.Minute
	cfg.MaxConnLifetime = time.Hour
	cfg.MaxConnLifetimeJitter = 10 * time.Minute
	// A pooler can pass on notifications for other sessions, which pgx would buffer without limit.
	cfg.ConnConfig.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) {}
	cfg.AfterConnect = c.prepare
	// Without a deadline: the broker's context ends them, and statements have their own.
	p, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		return nil, fmt.Errorf("pglog: connections: %w", err)
	}
	hosts := map[pgconn.FallbackConfig]bool{{Host: cfg.ConnConfig.Host, Port: cfg.ConnConfig.Port}: true}
	for _, f := range cfg.ConnConfig.Fallbacks {
		hosts[pgconn.FallbackConfig{Host: f.Host, Port: f.Port}] = true
	}
	history, writes, upkeep := c.shares()
	return &pool{
		Pool: p, resets: rate.Sometimes{Interval: resetEvery},
		checkTimeout: time.Duration(len(hosts))*cfg.ConnConfig.ConnectTimeout + c.StatementTimeout,
		history:      make(share, history), writes: make(share, writes), upkeep: make(share, upkeep),
	}, nil
}

// check verifies that the database is reachable and that this role can use its schema.
func (p *pool) check(ctx context.Context) (filteredTables, error) {
	ctx, cancel := context.WithTimeout(ctx, p.checkTimeout)
	defer cancel()
	filtered, err := p.checkRowSecurity(ctx) // first, because it may hide the schema version
	if err != nil {
		return nil, err
	}
	version, serves, err := versionOf(ctx, p)
	if err != nil {
		return nil, err
	}
	if version < SchemaVersion || serves > SchemaVersion {
		return nil, &SchemaError{Have: version, Serves: serves, Want: SchemaVersion}
	}
	p.version.Store(int32(version))
	return filtered, nil
}
