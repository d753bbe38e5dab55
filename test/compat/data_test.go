//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/pglog/pgserver"
	"felix.dev/felix/internal/testkit"
)

// Records published to each stream before an upgrade, and the total after it.
const recordsBefore, recordsAfter = 1500, 1600

func TestStoredData(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, released *build) {
		for name, signal := range map[string]syscall.Signal{"clean stop": syscall.SIGTERM, "kill -9": syscall.SIGKILL} {
			t.Run("standalone/"+name, func(t *testing.T) {
				t.Parallel()
				checkReopens(t, newStandalone(t, released), signal, map[string][]string{
					"durable":  {"--shards", "3", "--retain-age", "168h", "--on-full", "CatchUp"},
					"interval": {"--shards", "2", "--routing", "jump_hash", "--fsync", "Interval"},
				}, nil)
			})
			t.Run("cluster/"+name, func(t *testing.T) {
				t.Parallel()
				checkReopens(t, newCluster(t, released, 3), signal, map[string][]string{
					"quorum":  {"--shards", "3", "--durability", "Quorum"},
					"durable": {"--shards", "3"},
				}, nil)
			})
		}
		t.Run("postgres", func(t *testing.T) {
			t.Parallel()
			d, dsnFile := newStandalone(t, released), startPostgres(t)
			d.felix(t, released, "postgres", "migrate", "--dsn-file", dsnFile)
			checkReopens(t, d, syscall.SIGTERM, map[string][]string{"events": {"--durability", "Postgres", "--dsn-file", dsnFile}}, func() {
				// The schema is migrated first, while released brokers still use it.
				d.felix(t, current, "postgres", "migrate", "--dsn-file", dsnFile)
			})
		})
	})
}

// TestRaftSnapshot recovers a group from a released snapshot and the log entries that follow it.
func TestRaftSnapshot(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, released *build) {
		d := newCluster(t, released, 1) // one group holds both streams
		d.startAll(t, released)
		d.felix(t, released, "stream", "create", "orders", "--durability", "Quorum")
		d.felix(t, released, "stream", "create", "filler", "--durability", "Quorum")
		d.publish(t, released, "orders", 0, recordsBefore)

		// The release takes a snapshot after 32 MiB of log entries.
		cli := d.cli
		cli.Stdin = strings.NewReader(strings.Repeat(strings.Repeat("x", 512<<10)+"\n", 66))
		output(t, cli.Start(t, released.felix, "pub", "filler", "--idempotent", "--quiet"))
		testkit.Retry(t, "the group takes a snapshot", pollInterval, func(ctx context.Context) error {
			_, metrics, err := d.brokers[0].request(ctx, http.MethodGet, "/metrics", d.token)
			if err == nil && !snapshotTaken.MatchString(metrics) {
				return errors.New("felix_quorum_snapshots_total is still 0")
			}
			return err
		})
		d.publish(t, released, "orders", recordsBefore, recordsAfter)
		written := d.read(t, released, "orders", recordsAfter)
		stop(t, syscall.SIGKILL, d.brokers...)

		d.startAll(t, current)
		checkOffsetsKept(t, "orders", written, d.read(t, current, "orders", recordsAfter))
	})
}

var snapshotTaken = regexp.MustCompile(`(?m)^felix_quorum_snapshots_total [1-9]`)

// checkReopens fills streams, given as name and creation flags, with the released build and restarts every broker with
// the current one. If migrate is not nil, it runs halfway through the released build's publishes.
func checkReopens(t *testing.T, d *deployment, signal syscall.Signal, streams map[string][]string, migrate func()) {
	released := d.released
	d.startAll(t, released)
	d.felix(t, released, "stream", "create", "deleted")
	d.felix(t, released, "stream", "delete", "deleted")
	for name, flags := range streams {
		d.felix(t, released, append([]string{"stream", "create", name}, flags...)...)
		d.publish(t, released, name, 0, recordsBefore/2)
	}
	if migrate != nil {
		migrate()
	}
	catalog := d.catalog(t)
	written := map[string][]record{}
	for name := range streams {
		d.publish(t, released, name, recordsBefore/2, recordsBefore)
		written[name] = d.read(t, released, name, recordsBefore)
	}
	stop(t, signal, d.brokers...)

	d.startAll(t, current)
	reopened := d.catalog(t)
	checkKept(t, catalog, reopened)
	if strings.Contains(strings.Join(reopened, "\n"), `"deleted"`) {
		t.Error("a deleted stream reappeared")
	}
	for name := range streams {
		checkOffsetsKept(t, name, written[name], d.read(t, current, name, recordsBefore))
		d.publish(t, current, name, recordsBefore, recordsAfter)
		checkOffsetsKept(t, name, written[name], d.read(t, released, name, recordsAfter))
	}
}

// catalog lists the identity and settings of every stream.
func (d *deployment) catalog(t *testing.T) (items []string) {
	t.Helper()
	var streams []object
	testkit.Must(t, json.Unmarshal([]byte(d.felix(t, d.released, "stream", "list", "-o", "json")), &streams))
	for _, s := range streams {
		delete(s, "shards") // leaders and sizes change
		items = append(items, leaves(as[string](as[object](s["spec"])["stream"]), s)...)
	}
	return items
}

// startPostgres starts a server and returns a file that contains its connection string.
func startPostgres(t *testing.T) string {
	t.Helper()
	// Under root the server runs as another user, which cannot enter t.TempDir.
	dir, err := os.MkdirTemp("", "felix-compat")
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, os.RemoveAll(dir)) })
	testkit.Must(t, os.Chmod(dir, 0o755))
	server, err := pgserver.Start(t.Context(), dir, "fsync=off")
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, server.Kill()) })
	file := filepath.Join(t.TempDir(), "dsn")
	testkit.Must(t, os.WriteFile(file, []byte(server.DSN()), 0o600))
	return file
}
