package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

// PostgresPoll is the default interval at which the demo's broker polls the database.
const PostgresPoll = 2 * time.Second

// postgresTimeout limits each wait for a record or for the broker's LISTEN connection. The demo fails when it expires.
const postgresTimeout = time.Minute

// PostgresConfig configures Postgres.
type PostgresConfig struct {
	// DSNFile contains the connection string of the database. If it is empty, the demo starts its own server.
	DSNFile string
	// Poll is the interval at which the broker polls the database, regardless of notifications.
	Poll time.Duration
	// Out receives the demo's output. It is required.
	Out   io.Writer
	Style term.Style
	Log   *slog.Logger // if nil, nothing is logged
}

// postgresServer is the part of pgserver.Server that the demo uses. That type exists only on Unix.
type postgresServer interface {
	DSN() string
	DSNOf(database string) string
	Stop() error
}

type postgresDemo struct {
	PostgresConfig

	db          *pgx.Conn
	name        string // name of the stream in both the broker and the database
	subscribers []*client.Subscription
	server      postgresServer // nil if the user provided the database
	next        uint64         // next offset that the subscribers should receive
}

// Postgres demonstrates a stream that is stored in PostgreSQL. It returns an error if a check fails.
func Postgres(ctx context.Context, cfg PostgresConfig) (err error) {
	dir, err := os.MkdirTemp("", "felix-demo")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	d := &postgresDemo{PostgresConfig: cfg, name: "demo-" + rand.Text()[:8]}
	if d.DSNFile == "" {
		server, err := d.startServer(ctx, dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, server.Stop()) }()
		d.server = server
	}
	dsn, err := pglog.ReadDSN(d.DSNFile)
	if err != nil {
		return err
	}
	if _, err := pglog.Migrate(ctx, dsn); err != nil {
		return err
	}
	if d.db, err = pgx.Connect(ctx, dsn); err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	defer func() { _ = d.db.Close(context.WithoutCancel(ctx)) }()
	file, err := filepath.Abs(d.DSNFile)
	if err != nil {
		return err
	}
	d.DSNFile = file
	l, err := startLocal(ctx, broker.Config{
		DataDir: filepath.Join(dir, "broker"), Listen: "127.0.0.1:0", Admin: broker.Admin{Listen: "127.0.0.1:0"}, Log: cfg.Log,
		Streams: broker.StreamDefaults{PollInterval: broker.Duration(cfg.Poll)},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.stop(ctx)) }()
	return d.run(ctx, l)
}

func (d *postgresDemo) printLine(format string, args ...any) {
	fmt.Fprintf(d.Out, format+"\n", args...)
}

func (d *postgresDemo) printDim(format string, args ...any) {
	d.printLine("%s", d.Style.Dim(fmt.Sprintf(format, args...)))
}

// startServer starts a temporary PostgreSQL server under dir, writes its DSN to a file and sets d.DSNFile.
func (d *postgresDemo) startServer(ctx context.Context, dir string) (postgresServer, error) {
	home := filepath.Join(dir, "postgres")
	if err := errors.Join(os.Chmod(dir, 0o755), os.Mkdir(home, 0o700)); err != nil { //nolint:gosec // the database may run as another user
		return nil, err
	}
	s, err := startPostgres(ctx, home)
	if err != nil {
		return nil, err
	}
	d.DSNFile = filepath.Join(dir, "dsn")
	d.printDim("started a temporary PostgreSQL server on loopback, with its data in %s", home)
	return s, os.WriteFile(d.DSNFile, []byte(s.DSN()), 0o600)
}

func (d *postgresDemo) run(ctx context.Context, l *localBroker) error {
	if _, err := d.db.Exec(ctx, "CREATE TEMPORARY TABLE orders (id integer PRIMARY KEY, what text)"); err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	defer func() { _, _ = d.db.Exec(context.WithoutCancel(ctx), "SELECT felix.drop_stream($1)", d.name) }()
	spec := admin.StreamSpec{
		Name: admin.Name{Tenant: tenant, Namespace: namespace, Stream: d.name}, Durability: "Postgres", Database: admin.Database{DSNFile: d.DSNFile},
	}
	st, _, err := l.Admin().CreateStream(ctx, spec, rand.Text())
	if err != nil {
		return err
	}
	if st.Shards[0].Error != "" {
		return fmt.Errorf("demo: %s (%s)", st.Shards[0].Error, st.Shards[0].Detail)
	}
	cfg, err := l.clientConfig(d.Log)
	if err != nil {
		return err
	}
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // the subscriptions are closed first, so a close error is harmless
	for range 3 {
		sub, err := c.Subscribe(ctx, client.Stream{Namespace: namespace, Name: d.name}, client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			return err
		}
		defer func() { _ = sub.Close() }()
		d.subscribers = append(d.subscribers, sub)
		d.next = sub.StartOffset()
	}
	d.printDim("the broker serves stream %s at %s to three subscribers and polls the database every %v", d.name, l.Addr(), d.Poll)
	if err := d.awaitListener(ctx); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{d.showCommit, d.showRollback, d.showListenerLoss} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	d.printLine("\nall checks passed: every subscriber received the committed records once and in order, and no rolled-back record")
	return nil
}

// These queries count and terminate the broker's LISTEN connections.
const (
	listenersSQL          = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND query = 'LISTEN felix'"
	terminateListenersSQL = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = current_database() AND query = 'LISTEN felix'"
)

func (d *postgresDemo) awaitListener(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, postgresTimeout)
	defer cancel()
	for {
		var n int
		if err := d.db.QueryRow(ctx, listenersSQL).Scan(&n); err != nil {
			return fmt.Errorf("demo: %w", err)
		}
		if n > 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.New("demo: timed out waiting for the broker's LISTEN connection")
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// placeOrder inserts an order and appends its event in one transaction. It returns the time just before it ran
// endStatement, which is COMMIT or ROLLBACK.
func (d *postgresDemo) placeOrder(ctx context.Context, id int, item, endStatement string, settings ...string) (committed time.Time, err error) {
	tx, err := d.db.Begin(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("demo: %w", err)
	}
	defer func() { _ = tx.Rollback(context.WithoutCancel(ctx)) }() // Rollback has no effect after a commit
	for _, set := range settings {
		if _, err := tx.Exec(ctx, set); err != nil {
			return time.Time{}, fmt.Errorf("demo: %w", err)
		}
	}
	if _, err := tx.Exec(ctx, "INSERT INTO orders VALUES ($1, $2)", id, item); err != nil {
		return time.Time{}, fmt.Errorf("demo: %w", err)
	}
	var offset int64
	if err := tx.QueryRow(ctx, "SELECT felix.append($1, $2)", d.name, fmt.Appendf(nil, `{"order": %d, "what": %q}`, id, item)).Scan(&offset); err != nil {
		return time.Time{}, fmt.Errorf("demo: %w", err)
	}
	d.printLine("\n%s", d.Style.Bold("BEGIN;"))
	d.printLine("  INSERT INTO orders VALUES (%d, '%s');", id, item)
	d.printLine("  SELECT felix.append('%s', ...);   %s", d.name, d.Style.Dim(fmt.Sprintf("-- offset %d", offset)))
	d.printLine("%s", d.Style.Bold(endStatement+";"))
	begin := time.Now()
	if endStatement == "ROLLBACK" {
		return begin, tx.Rollback(ctx)
	}
	return begin, tx.Commit(ctx)
}

// expectRecord verifies that every subscriber receives the next record, and prints it.
func (d *postgresDemo) expectRecord(ctx context.Context, since time.Time, via string) error {
	ctx, cancel := context.WithTimeout(ctx, postgresTimeout)
	defer cancel()
	for i, sub := range d.subscribers {
		e, err := sub.Next(ctx)
		if err != nil {
			return fmt.Errorf("demo: subscriber %d: %w", i+1, err)
		}
		if e.Offset != d.next {
			return fmt.Errorf("demo: subscriber %d received offset %d, expected %d", i+1, e.Offset, d.next)
		}
		d.printLine("%s  %s  %s  %s", d.Style.Series(i, fmt.Sprintf("subscriber %d", i+1)), d.Style.Dim(fmt.Sprintf("offset %d", e.Offset)), usertext.Escape(string(e.Payload)),
			d.Style.Dim(fmt.Sprintf("%s after COMMIT, %s", term.Duration(time.Since(since)), via)))
	}
	d.next++
	return nil
}

func (d *postgresDemo) showCommit(ctx context.Context) error {
	since, err := d.placeOrder(ctx, 1, "a lamp", "COMMIT")
	if err != nil {
		return err
	}
	return d.expectRecord(ctx, since, "via NOTIFY")
}

func (d *postgresDemo) showRollback(ctx context.Context) error {
	if _, err := d.placeOrder(ctx, 2, "a mistake", "ROLLBACK"); err != nil {
		return err
	}
	wait, cancel := context.WithTimeout(ctx, d.Poll+d.Poll/2)
	defer cancel()
	if e, err := d.subscribers[0].Next(wait); err == nil {
		return fmt.Errorf("demo: received offset %d from a rolled-back transaction", e.Offset)
	}
	d.printDim("nothing is delivered, even after a poll; the next transaction reuses the offset")
	since, err := d.placeOrder(ctx, 2, "a table", "COMMIT")
	if err != nil {
		return err
	}
	return d.expectRecord(ctx, since, "via NOTIFY")
}

// blockConnections makes the database reject new connections, so that the broker's LISTEN connection cannot reconnect.
// The returned function allows connections again. A database that the user provided is not changed.
func (d *postgresDemo) blockConnections(ctx context.Context) (via string, open func() error, err error) {
	if d.server == nil {
		return "via polling or after the listener reconnected", func() error { return nil }, nil
	}
	c, err := pgx.Connect(ctx, d.server.DSNOf("template1"))
	if err != nil {
		return "", nil, fmt.Errorf("demo: %w", err)
	}
	if _, err := c.Exec(ctx, "ALTER DATABASE postgres ALLOW_CONNECTIONS false"); err != nil {
		return "", nil, errors.Join(fmt.Errorf("demo: %w", err), c.Close(ctx))
	}
	return "via polling", func() error {
		if c.IsClosed() {
			return nil
		}
		_, err := c.Exec(ctx, "ALTER DATABASE postgres ALLOW_CONNECTIONS true")
		return errors.Join(err, c.Close(ctx))
	}, nil
}

func (d *postgresDemo) showListenerLoss(ctx context.Context) error {
	via, open, err := d.blockConnections(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = open() }() // allow connections again if the demo fails before the call to open below
	var cut int
	if err := d.db.QueryRow(ctx, terminateListenersSQL).Scan(&cut); err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	d.printLine("\n%s", d.Style.Bold("terminated the broker's LISTEN connection; the next commit sends no notification"))
	since, err := d.placeOrder(ctx, 3, "a chair", "COMMIT", "SET LOCAL felix.notify = off")
	if err != nil {
		return err
	}
	if err := d.expectRecord(ctx, since, via); err != nil {
		return err
	}
	if err := open(); err != nil {
		return err
	}
	return d.awaitListener(ctx)
}
