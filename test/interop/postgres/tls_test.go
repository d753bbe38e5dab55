package postgres

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/internal/testkit"
)

func TestVerifiesServerWithPrivateCA(t *testing.T) {
	d := newDatabaseOf(t, ownServer(t), true)
	ca := testkit.NewCA(t, "database")
	cert, key := testkit.EncodePEM(t, ca.Server("localhost"))
	c := d.connect()
	for name, pem := range map[string][]byte{"server.crt": cert, "server.key": key} {
		// The server writes the files because it must own them.
		path := filepath.Join(d.server.Dir(), "data", name)
		var object uint32
		testkit.Must(t, c.QueryRow(bounded(t), "SELECT lo_from_bytea(0, $1)", pem).Scan(&object))
		exec(t, c, "SELECT lo_export($1, $2)", object, path)
		testkit.Must(t, os.Chmod(path, 0o600))
	}
	exec(t, c, "ALTER SYSTEM SET ssl = on")
	exec(t, c, "SELECT pg_reload_conf()")
	dsn := func(mode string) string {
		return strings.NewReplacer("127.0.0.1", "localhost", "disable", mode).Replace(d.dsn())
	}

	_, err := pglog.Migrate(bounded(t), dsn("verify-full&sslrootcert="+d.file+".missing"))
	if !errors.Is(err, os.ErrNotExist) || strings.Contains(err.Error(), "postgres://") {
		t.Fatalf("missing sslrootcert: %v", err)
	}
	for _, mode := range []string{"verify-full", "verify-ca"} {
		d.write(dsn(mode))
		testkit.WriteCAs(t, d.file+".ca.crt", ca)
		b := startBroker(t, polls(50*time.Millisecond))
		b.create(d)
		b.publishWithRetry("a")
		testkit.WriteCAs(t, d.file+".ca.crt", testkit.NewCA(t, "other"))
		testkit.Eventually(t, "a rejected certificate", func() bool { return strings.Contains(b.readinessMessage(), "unknown authority") })
		b.stop()
	}
}
