//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
	"felix.dev/felix/test/release/release"
)

// The format version and the stream of the test capability.
const (
	testFormat = 1000
	testStream = "felix-test-capability"
)

// nextRelease links the working tree as a test build, which supports a format version that no release does.
func nextRelease(t *testing.T) *build {
	t.Helper()
	b := &build{felix: filepath.Join(t.TempDir(), "felix")}
	_, err := proc.Runner{Dir: current.dir, Env: release.BuildEnv}.Try(t.Context(),
		"go", "build", "-ldflags", "-s -w -X main.version=next+test-capability", "-o", b.felix, "./cmd/felix")
	testkit.Must(t, err)
	return b
}

func forEachDeployment(t *testing.T, released *build, test func(t *testing.T, d *deployment, durabilities []string)) {
	t.Run("standalone", func(t *testing.T) {
		t.Parallel()
		test(t, newStandalone(t, released), []string{"Durable"})
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		test(t, newCluster(t, released, 3), []string{"Durable", "Quorum"})
	})
}

// roll replaces the brokers one at a time.
func (d *deployment) roll(t *testing.T, with *build) {
	t.Helper()
	for _, b := range d.brokers {
		stop(t, syscall.SIGTERM, b)
		d.start(t, b, with)
		d.awaitHealthy(t)
	}
}

func (d *deployment) wantFinalized(t *testing.T, want int) {
	t.Helper()
	var v admin.FormatVersions
	testkit.Must(t, json.Unmarshal([]byte(d.felix(t, current, "cluster", "finalize", "--dry-run", "-o", "json")), &v))
	if v.Finalized != want {
		t.Fatalf("format versions %+v, want %d finalized", v, want)
	}
}

// wantRefused starts a release on a stopped broker. It must exit, and leave the streams, the catalog and the Raft state as they are.
func (d *deployment) wantRefused(t *testing.T, b *broker, released *build) {
	t.Helper()
	before := storedFiles(t, b)
	d.start(t, b, released)
	if err := b.process.Wait(t); err == nil || !strings.Contains(b.process.Stderr(), "version") {
		t.Fatalf("the release was not refused for its version: %v", err)
	}
	if after := storedFiles(t, b); !maps.Equal(before, after) {
		t.Fatalf("the refused release changed files: %d before, %d after", len(before), len(after))
	}
}

func storedFiles(t *testing.T, b *broker) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, name := range []string{"streams", "raft", "catalog.json", "cluster.json"} {
		err := filepath.WalkDir(filepath.Join(b.data, name), func(path string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				files[path] = string(testkit.ReadFile(t, path))
			}
			return err
		})
		if !os.IsNotExist(err) {
			testkit.Must(t, err)
		}
	}
	return files
}

// TestRollbackBeforeFinalizing uses only the release's clients, which publish with keys.
func TestRollbackBeforeFinalizing(t *testing.T) {
	t.Parallel()
	next := nextRelease(t)
	forEachMixedRelease(t, func(t *testing.T, released *build) {
		forEachDeployment(t, released, func(t *testing.T, d *deployment, durabilities []string) {
			d.omitPublishers = released.recordsOnly
			d.startAll(t, released)
			written := map[string][]record{}
			for _, name := range durabilities {
				d.felix(t, released, "stream", "create", name, "--shards", "2", "--durability", name)
			}
			d.felix(t, released, "stream", "create", "limited")
			state := createFixtures(t, d, released, durabilities...)
			extend := func() {
				t.Helper()
				for _, name := range durabilities {
					before := written[name]
					d.publish(t, released, name, len(before), len(before)+500)
					written[name] = d.read(t, released, name, len(before)+500)
					checkOffsetsKept(t, name, before, written[name])
				}
				state.write(t, d, released)
			}
			extend()

			d.roll(t, next)
			extend()
			if !d.clustered { // later releases would start a catalog journal, and free part of a segment
				for i := range 64 {
					d.felix(t, released, "stream", "create", fmt.Sprint("s", i), "--durability", "Memory")
				}
				d.publish(t, released, "limited", 0, 300)
				d.felix(t, released, "stream", "update", "limited", "--retain-bytes", "16KiB")
			}
			create := d.cli.Start(t, current.felix, "stream", "create", testStream)
			if err := create.Wait(t); err == nil || !strings.Contains(create.Stderr(), "felix cluster finalize") {
				t.Fatalf("a feature of the next release before finalizing: %v", err)
			}
			d.wantFinalized(t, released.format)

			d.roll(t, released)
			extend()
			d.publish(t, released, "limited", 300, 310)
			d.roll(t, next)
			d.wantFinalized(t, released.format)
			finalize := d.cli.Start(t, current.felix, "cluster", "finalize")
			output(t, finalize)
			if got := finalize.Stderr(); strings.Contains(got, "producers expire") != (released.format < 8) || strings.Contains(got, "group_policy") != (released.format < 7) {
				t.Errorf("finalize: got %q, want the changes since format version %d", got, released.format)
			}
			d.felix(t, current, "stream", "create", testStream)

			last := d.brokers[len(d.brokers)-1]
			stop(t, syscall.SIGKILL, last)
			d.wantRefused(t, last, released)
			d.wantRefused(t, last, current)
			d.start(t, last, next)
			d.awaitHealthy(t)
			d.wantFinalized(t, testFormat)
			extend()
		})
	})
}

// wantKeysStored publishes a key with the given build, and checks that the broker stores it.
func (d *deployment) wantKeysStored(t *testing.T, with *build, stream string) {
	t.Helper()
	d.felix(t, current, "stream", "create", stream, "--shards", "2")
	d.felix(t, with, "pub", stream, "--key", "customer-7", "hello")
	if printed := d.printAll(t, current, stream, 1); !strings.Contains(printed, `"key":"customer-7"`) {
		t.Fatalf("the key was acknowledged but not stored: %s", printed)
	}
}

// TestFirstUseFinalizes checks that the features of eedd0898 need no command after an upgrade from bd82a1b.
func TestFirstUseFinalizes(t *testing.T) {
	t.Parallel()
	oldest, implicit := releases[0], releases[1]
	forEachDeployment(t, implicit, func(t *testing.T, d *deployment, durabilities []string) { // its token covers caches
		d.omitPublishers = true
		d.startAll(t, oldest)
		d.roll(t, current)
		d.wantFinalized(t, oldest.format)
		d.wantKeysStored(t, implicit, "keyed")
		d.omitPublishers = false
		d.roll(t, current)
		d.wantFinalized(t, implicit.format)
		state := createFixtures(t, d, current, durabilities...)
		state.write(t, d, current)

		last := d.brokers[len(d.brokers)-1]
		stop(t, syscall.SIGTERM, last)
		d.wantRefused(t, last, oldest)
		d.start(t, last, implicit)
		d.awaitHealthy(t)
		state.verify(t, d, current)
	})
}

func TestOldReleaseCannotLowerTheVersion(t *testing.T) {
	t.Parallel()
	oldest, implicit := releases[0], releases[1]
	d := newCluster(t, implicit, 3)
	d.omitPublishers = true
	d.startAll(t, implicit)
	d.roll(t, current)
	d.felix(t, current, "cache", "create", "sessions", "--durability", "Quorum")
	last := d.brokers[2]
	stop(t, syscall.SIGTERM, last)
	d.wantRefused(t, last, oldest)

	testkit.Must(t, os.Rename(last.data, last.data+".saved"))
	d.start(t, last, oldest)
	if err := last.process.Wait(t); err == nil || !strings.Contains(last.process.Stderr(), "cannot join") {
		t.Fatalf("the join was not refused: %v", err)
	}
	d.wantKeysStored(t, oldest, "keyed")
	d.felix(t, current, "pub", "keyed", "--header", "trace=1", "hello")

	// The newest release without finalization does not name its version either, and may join.
	d.start(t, last, implicit)
	testkit.Retry(t, "the broker joins with a new volume", pollInterval, func(ctx context.Context) error {
		last.process.RequireRunning(t)
		_, _, err := last.request(ctx, http.MethodGet, "/readyz", d.token)
		return err
	})
}
