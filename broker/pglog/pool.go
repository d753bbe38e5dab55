package pglog

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/time/rate"
)

// connectTimeout limits the connection attempt to each address, unless the DSN sets connect_timeout.
const connectTimeout = 10 * time.Second

// pool is the connection pool for one version of the DSN file.
type pool struct {
	*pgxpool.Pool

	borrowers sync.RWMutex // read-locked by each operation, and locked permanently by retire

	version atomic.Int32 // the schema version at the last check
	// checkTimeout limits a health check. It covers one connection attempt per host plus the statements.
	checkTimeout time.Duration
	// commitTimeout limits the wait for a write's response. After it, the commit is overdue.
	commitTimeout    time.Duration
	statementTimeout time.Duration
	settingsSQL      string
	log              *slog.Logger

	open       context.Context //nolint:containedctx // ends when the pool is closed
	disconnect context.CancelFunc
	commits    sync.WaitGroup // goroutines that run or watch a commit
	overdue    atomic.Int32   // number of overdue commits

	resetLimiter rate.Sometimes
	onStandby    atomic.Pointer[bool] // whether the newest connection reached a standby; nil before the first
	// History and state reads, writes and retention can block for a long time. Each may use only its share of the
	// connections and otherwise waits, so that some connections remain for reading new records and for health checks.
	history, writes, retention connShare
}

// Close closes all connections. The server completes any commit that is still running.
func (p *pool) Close() {
	p.disconnect()
	p.commits.Wait()
	p.Pool.Close()
}

// release ends the use of a pool that borrowPool returned.
func (p *pool) release() { p.borrowers.RUnlock() }

// retire closes a replaced pool once its operations have finished. Close alone would fail those that still wait for a
// connection.
func (p *pool) retire() {
	p.borrowers.Lock()
	p.Close()
}

// connShare is a semaphore that limits the connections of one kind of operation.
type connShare chan struct{}

func (s connShare) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s connShare) release() { <-s }

// MinConns is the minimum pool size. It allows one connection each for history reads, writes and retention, and one for
// reading new records and for health checks.
const MinConns = 4

// shares returns the number of connections that each kind of blocking operation may use.
func (c *Config) shares() (history, writes, retention int) {
	return max(1, c.MaxConns/4), max(1, (c.MaxConns-2)/2), 1
}

// newPool creates a pool that connects on first use. When a connection times out, the pool discards the others, which
// probably lead to the same unresponsive host, and calls onTimeout.
func (c *Config) newPool(src dsnSource, log *slog.Logger, onTimeout func()) (*pool, error) {
	cfg, err := src.config()
	if err != nil {
		return nil, err
	}
	if cfg.HealthCheckPeriod <= 0 {
		return nil, optionError{"pool_health_check_period", "must be positive"}
	}
	cfg.HealthCheckPeriod = max(cfg.HealthCheckPeriod, minHealthCheckPeriod)
	cfg.MaxConns = int32(c.MaxConns)
	cfg.MinConns, cfg.MinIdleConns = 0, 0
	cfg.MaxConnIdleTime = 5 * time.Minute
	cfg.MaxConnLifetime = time.Hour
	cfg.MaxConnLifetimeJitter = 10 * time.Minute
	// Discard notifications. A pooler can forward those meant for other sessions, and pgx would buffer them forever.
	cfg.ConnConfig.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) {}
	cfg.ConnConfig.OnNotice = noteUnreplicated
	cfg.PingTimeout = cmp.Or(cfg.PingTimeout, cfg.ConnConfig.ConnectTimeout)
	cfg.BeforeClose = closeIfBroken
	hosts := map[pgconn.FallbackConfig]bool{{Host: cfg.ConnConfig.Host, Port: cfg.ConnConfig.Port}: true}
	for _, f := range cfg.ConnConfig.Fallbacks {
		hosts[pgconn.FallbackConfig{Host: f.Host, Port: f.Port}] = true
	}
	history, writes, retention := c.shares()
	p := &pool{
		log:              log,
		resetLimiter:     rate.Sometimes{Interval: minResetInterval},
		checkTimeout:     time.Duration(len(hosts))*cfg.ConnConfig.ConnectTimeout + c.StatementTimeout,
		commitTimeout:    cfg.ConnConfig.ConnectTimeout + c.StatementTimeout,
		statementTimeout: c.StatementTimeout,
		settingsSQL:      c.settingsSQL(cfg.ConnConfig.RuntimeParams),
		history:          make(connShare, history), writes: make(connShare, writes), retention: make(connShare, retention),
	}
	cfg.BeforeConnect = func(_ context.Context, conn *pgx.ConnConfig) error {
		configureConn(conn, func() {
			p.Reset()
			onTimeout()
		})
		return nil
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, p.checkTimeout) // the pool removes the caller's deadline
		defer cancel()
		defer closeIfBroken(conn)
		if err := c.prepare(ctx, conn); err != nil {
			return err
		}
		return p.resetIfRoleChanged(ctx, conn)
	}
	// The context needs no deadline, because database.close closes the pool and each statement has its own timeout.
	if p.Pool, err = pgxpool.NewWithConfig(context.Background(), cfg); err != nil {
		return nil, fmt.Errorf("pglog: connections: %w", err)
	}
	p.open, p.disconnect = context.WithCancel(context.Background())
	return p, nil
}

// check verifies that the database is reachable and that this role can use its schema.
func (p *pool) check(ctx context.Context) (filteredTables, error) {
	ctx, cancel := context.WithTimeout(ctx, p.checkTimeout)
	defer cancel()
	filtered, err := p.checkRowSecurity(ctx) // checked first, because row security may hide the schema version
	if err != nil {
		return nil, err
	}
	version, serves, err := readSchemaVersion(ctx, p)
	if err != nil {
		return nil, err
	}
	if version < SchemaVersion || serves > SchemaVersion {
		return nil, &SchemaError{Have: version, Serves: serves, Want: SchemaVersion}
	}
	p.version.Store(int32(version))
	return filtered, nil
}
