package pglog

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
)

var errCancelDisabled = errors.New("pglog: cancel requests are disabled")

// disableCancel prevents the cancel requests of one connection once disabled is true. pgx dials the server to send one
// whenever a context ends or a read fails. A commit that is canceled while it waits for a synchronous standby becomes
// visible without being replicated.
func disableCancel(cfg *pgx.ConnConfig, disabled *atomic.Bool) {
	dial := cfg.DialFunc
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if disabled.Load() {
			return nil, errCancelDisabled
		}
		return dial(ctx, network, addr)
	}
}

// configureConn changes cfg for one of a broker's connections. Once established, the connection calls onTimeout when a
// deadline passes, and sends no cancel request. That includes reads, because a pooler can deliver the request after it
// has assigned the server's session to another transaction.
func configureConn(cfg *pgx.ConnConfig, onTimeout func()) {
	established := new(atomic.Bool)
	disableCancel(cfg, established)
	cfg.AfterConnect = func(context.Context, *pgconn.PgConn) error {
		established.Store(true)
		return nil
	}
	build := cfg.BuildContextWatcherHandler
	cfg.BuildContextWatcherHandler = func(c *pgconn.PgConn) ctxwatch.Handler {
		return timeoutReporter{build(c), established, onTimeout}
	}
}

type timeoutReporter struct {
	ctxwatch.Handler

	established *atomic.Bool
	onTimeout   func()
}

func (r timeoutReporter) HandleCancel(ctx context.Context) {
	if r.established.Load() && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		r.onTimeout()
	}
	r.Handler.HandleCancel(ctx)
}

// closeIfBroken closes the socket of a failed connection. pgx would wait 15 s for the server to close it, and the pool
// could not replace the connection meanwhile.
func closeIfBroken(c *pgx.Conn) {
	if c.IsClosed() {
		_ = c.PgConn().Conn().Close() // the connection's failure was already reported
	}
}
