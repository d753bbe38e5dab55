package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// TestAppendWithPgx runs the Go snippet of docs/guides/postgres.md.
func TestAppendWithPgx(t *testing.T) {
	d, ctx, b := newDatabase(t), bounded(t), startBroker(t)
	b.create(d)
	pool, id, item, event := d.connect(), 17, "lamp", []byte("ordered")
	exec(t, pool, "CREATE TEMPORARY TABLE orders (id int, item text)")
	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "INSERT INTO orders VALUES ($1, $2)", id, item); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "SELECT felix.append('orders', $1)", event)
		return err
	})
	testkit.Must(t, err)
	expectRecords(t, b.subscribe(client.Earliest()), 0, "ordered")
}
