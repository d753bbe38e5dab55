package pglog

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// minResetInterval is the minimum time between reconnects to a server that stays read-only.
const minResetInterval = 500 * time.Millisecond

// resetIfReadOnly reports whether err comes from a read-only server, and if so replaces the pool's connections. During
// a failover the primary's address can lead to a standby, and connections opened then would stay on the standby.
func (p *pool) resetIfReadOnly(err error) bool {
	if sqlStateOf(err) != stateReadOnly {
		return false
	}
	p.resetLimiter.Do(p.Reset)
	return true
}

// resetIfRoleChanged replaces the pool's connections if a new one reaches a primary and the previous one reached a
// standby, or the reverse. In a pool with both, a read could miss a record that a write has just committed.
func (p *pool) resetIfRoleChanged(ctx context.Context, conn *pgx.Conn) error {
	standby, err := isStandby(ctx, conn)
	if err != nil {
		return err
	}
	if previous := p.onStandby.Swap(&standby); previous != nil && *previous != standby {
		p.Reset()
	}
	return nil
}

func isStandby(ctx context.Context, conn *pgx.Conn) (standby bool, err error) {
	err = conn.QueryRow(ctx, "SELECT pg_catalog.pg_is_in_recovery()", pgx.QueryExecModeExec).Scan(&standby)
	return standby, err
}

// recordWrite marks the database as read-only or writable, based on a write's result. It ignores other errors.
func (d *database) recordWrite(p *pool, err error) {
	if err == nil || p.resetIfReadOnly(err) {
		d.setError(&d.readOnlyErr, err, "database is read-only, reconnecting", "database accepts writes again")
	}
}

// checkWritable follows up on a publish that a read-only server rejected. It replaces the pool's connections at each
// health check until they reach a writable server.
func (d *database) checkWritable(ctx context.Context, p *pool) error {
	if d.readOnlyErr.Load() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.checkTimeout)
	defer cancel()
	var readOnly bool
	if err := p.QueryRow(ctx, "SELECT pg_catalog.current_setting('transaction_read_only')::boolean").Scan(&readOnly); err != nil {
		return err
	}
	if readOnly {
		p.resetLimiter.Do(p.Reset)
	} else {
		d.recordWrite(p, nil)
	}
	return nil
}
