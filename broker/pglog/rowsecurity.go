package pglog

import (
	"context"
	"fmt"
	"strings"
)

// rowSecuritySQL finds the tables that brokers read directly and that row-level security filters for this role. The
// first column lists the tables that are completely hidden, and the second lists those with a conditional policy.
const rowSecuritySQL = `
SELECT coalesce(array_agg(name ORDER BY name) FILTER (WHERE NOT readable), '{}'),
	coalesce(array_agg(name ORDER BY name) FILTER (WHERE readable AND NOT complete), '{}')
FROM (
	SELECT 'felix.' || c.relname AS name, coalesce(bool_or(p.permissive AND p.qual <> 'false'), false) AS readable,
		bool_or(p.permissive AND p.qual = 'true') AND bool_and(p.permissive OR p.qual = 'true') AS complete
	FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
	LEFT JOIN LATERAL (
		SELECT q.polpermissive AS permissive, pg_catalog.pg_get_expr(q.polqual, q.polrelid) AS qual FROM pg_catalog.pg_policy q
		WHERE q.polrelid = c.oid AND q.polcmd IN ('r', '*') AND q.polqual IS NOT NULL
			AND EXISTS (SELECT FROM pg_catalog.unnest(q.polroles) r WHERE CASE WHEN r = 0 THEN true ELSE pg_catalog.pg_has_role(r, 'USAGE') END)
	) p ON true
	WHERE n.nspname = 'felix' AND c.relname IN ('records', 'retained', 'schema_versions', 'streams')
		AND c.relrowsecurity AND pg_catalog.row_security_active(c.oid)
	GROUP BY c.relname
) t`

const rowSecurityRemedy = "disable it, give the broker's role BYPASSRLS, or create a SELECT policy with USING (true)"

// filteredTables lists the tables with a conditional row-level security policy. Such a policy may be intended, for
// example to limit a broker to its own streams.
type filteredTables []string

// warning returns an error that names the tables, or nil if the list is empty.
func (t filteredTables) warning() error {
	if len(t) == 0 {
		return nil
	}
	return fmt.Errorf("row-level security may hide rows of %s from the broker, and subscribers would miss those records: %s",
		strings.Join(t, ", "), rowSecurityRemedy)
}

// checkRowSecurity returns an error if row-level security hides a whole table, which would look like an empty stream.
func (p *pool) checkRowSecurity(ctx context.Context) (filteredTables, error) {
	var hidden, filtered []string
	if err := p.QueryRow(ctx, rowSecuritySQL).Scan(&hidden, &filtered); err != nil {
		return nil, fmt.Errorf("pglog: check the database: %w", err)
	}
	if len(hidden) > 0 {
		return nil, fmt.Errorf("pglog: row-level security hides all rows of %s from the broker: %s", strings.Join(hidden, ", "), rowSecurityRemedy)
	}
	return filtered, nil
}
