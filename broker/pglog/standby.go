package pglog

import "context"

// standbyMissingSQL reports whether commits wait for more synchronous standbys than are connected. A role without
// pg_read_all_stats sees no sync_state, so for that role any standby counts.
const standbyMissingSQL = `SELECT NOT pg_catalog.pg_is_in_recovery()
	AND pg_catalog.current_setting('synchronous_standby_names') <> ''
	AND pg_catalog.current_setting('synchronous_commit') NOT IN ('off', 'local')
	AND (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_replication WHERE sync_state IS DISTINCT FROM 'async')
		< coalesce(pg_catalog.substring(pg_catalog.current_setting('synchronous_standby_names'), '^[^"(0-9]*([0-9]+) *[(]')::bigint, 1)`

// AwaitsStandby reports whether the database responds but cannot finish commits, as when a synchronous standby is down.
func (l *Log) AwaitsStandby(ctx context.Context) bool {
	p, err := l.db.borrowPool()
	if err != nil {
		return false
	}
	defer p.release()
	var missing bool
	return p.QueryRow(ctx, standbyMissingSQL).Scan(&missing) == nil && (missing || p.overdue.Load() > 0)
}
