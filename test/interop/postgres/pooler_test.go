package postgres

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// startPgBouncer runs PgBouncer in front of a database until the test ends, and returns its DSN.
func startPgBouncer(t *testing.T, d *database, mode string) string {
	t.Helper()
	return startPgBouncerFor(t, d.dsn(), mode)
}

// startPgBouncerFor is like startPgBouncer for a DSN. In transaction mode, no session setting outlives its transaction.
func startPgBouncerFor(t *testing.T, server, mode string) string {
	t.Helper()
	dsn, err := url.Parse(server)
	testkit.Must(t, err)
	password, _ := dsn.User.Password()
	listen := url.URL{Host: testkit.FreeAddr(t)}
	config := filepath.Join(t.TempDir(), "pgbouncer.ini")
	testkit.Must(t, os.WriteFile(config, fmt.Appendf(nil, `[databases]
* = host=127.0.0.1 port=%s user=postgres password=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = any
server_login_retry = 1
server_reset_query_always = 1
pool_mode = %s
`, dsn.Port(), password, listen.Port(), mode), 0o600))
	args := []string{config}
	if os.Getuid() == 0 {
		args = append([]string{"--user", "nobody"}, args...)
	}
	program, _ := osexec.LookPath("pgbouncer")
	cmd := osexec.Command(cmp.Or(program, "/usr/sbin/pgbouncer"), args...)
	if err := cmd.Start(); os.IsNotExist(err) && os.Getenv("SUITE") == "" {
		t.Skip("requires PgBouncer, which make suite NAME=postgres installs")
	} else if err != nil {
		t.Fatalf("start PgBouncer: %v", err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	dsn.Host = listen.Host
	testkit.Eventually(t, "PgBouncer", func() bool {
		c, err := pgx.Connect(bounded(t), dsn.String())
		return err == nil && c.Close(bounded(t)) == nil
	})
	return dsn.String()
}

func TestTransactionPoolerIsReported(t *testing.T) {
	d := newDatabase(t)
	d.write(startPgBouncer(t, d, "transaction") + "&default_query_exec_mode=exec")
	b := startBroker(t, polls(100*time.Millisecond))
	b.create(d)
	testkit.Eventually(t, "a note on the pooler", func() bool { return strings.Contains(b.readinessMessage(), "transaction mode") })
	if n := b.count("felix_postgres_listeners"); n != 0 {
		t.Errorf("%v listeners are reported", n)
	}
	sub := b.subscribe(client.Earliest())
	appendTo(t, d.connect(), "a")
	b.publishWithRetry("b")
	expectRecords(t, sub, 0, "a", "b")
}

func TestSessionPoolerDeliversNotifications(t *testing.T) {
	d := newDatabase(t)
	d.write(startPgBouncer(t, d, "session"))
	b := startBroker(t)
	b.create(d)
	b.awaitListening()
	sub := b.subscribe(client.Earliest())
	appendTo(t, d.connect(), "a")
	expectRecords(t, sub, 0, "a")
}
