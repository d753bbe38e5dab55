//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// TestStandbys upgrades two clusters after a release has switched from one to the other. The promoted streams must have
// the state that the release copied, and the standbys must stay read-only until the current build switches back.
func TestStandbys(t *testing.T) {
	t.Parallel()
	forEach(t, releasesFrom(8), func(t *testing.T, released *build) {
		east, west := newCluster(t, released, 1), newCluster(t, released, 1)
		west.start(t, west.brokers[0], released)
		east.startAll(t, released)
		west.awaitHealthy(t)
		state := slices.DeleteFunc(createFixtures(t, east, released, "Durable", "Quorum"), func(f fixture) bool {
			_, isCache := f.(*cacheFixture) // a mirror copies no caches
			return isCache
		})
		state.write(t, east, released)
		streams := []string{"Durable", "Quorum"}
		for _, name := range streams {
			east.felix(t, released, "stream", "create", name, "--durability", name)
			east.publish(t, released, name, 0, 100)
		}
		startMirror := func(from, to *deployment) {
			to.cli.Start(t, released.felix, "mirror", "run", "--source", from.contextFile)
		}
		startMirror(east, west)
		west.awaitStreamsOf(t, east)
		west.felix(t, released, "mirror", "promote", "--all", "--yes", "--source", east.contextFile)
		startMirror(west, east)
		written := map[string][]record{}
		for _, name := range streams {
			west.publish(t, released, name, 100, 200)
			written[name] = east.read(t, released, name, 200)
		}
		stop(t, syscall.SIGKILL, east.brokers[0], west.brokers[0])

		east.startAll(t, current) // without its source, so that no mirror can replace lost records
		for _, name := range streams {
			checkOffsetsKept(t, name, written[name], east.read(t, current, name, 200))
			_, err := east.dial(t).Publish(t.Context(), client.Stream{Namespace: "default", Name: name}, client.Message{})
			if !errors.Is(err, client.ErrStandby) {
				t.Fatalf("publish to the standby %s: got %v, want %v", name, err, client.ErrStandby)
			}
		}
		west.startAll(t, current)
		state.verify(t, west, current)
		for _, name := range streams { // the released mirror continues between current brokers
			west.publish(t, current, name, 200, 300)
			checkOffsetsKept(t, name, west.read(t, current, name, 300), east.read(t, current, name, 300))
		}
		east.felix(t, current, "mirror", "promote", "--all", "--yes", "--source", west.contextFile)
		state.verify(t, east, current)
		state.write(t, east, current)
	})
}

// TestMirrorOfReleasedBrokers runs the current commands against 0.4.0, whose brokers store no reason for a role. A
// promotion there may be a drill, so no mirror may make its source read-only.
func TestMirrorOfReleasedBrokers(t *testing.T) {
	t.Parallel()
	forEach(t, releasesFrom(8)[:1], func(t *testing.T, released *build) {
		east, west := newCluster(t, released, 1), newCluster(t, released, 1)
		east.startAll(t, released)
		west.startAll(t, released)
		east.felix(t, released, "stream", "create", "orders")
		east.publish(t, released, "orders", 0, 10)
		mirror := west.cli.Start(t, current.felix, "mirror", "run", "--source", east.contextFile)
		west.awaitStreamsOf(t, east)
		west.read(t, current, "orders", 10)
		_, err := west.cli.Try(t.Context(), current.felix, "mirror", "drill", "start", "--yes", "--source", east.contextFile)
		if err == nil || !strings.Contains(err.Error(), "upgrade and finalize") {
			t.Fatalf("start a drill: got %v, want the advice to upgrade", err)
		}
		west.felix(t, current, "mirror", "promote", "--all", "--force", "--yes")
		testkit.Retry(t, "the mirror reports the promotion", pollInterval, func(context.Context) error {
			if got := mirror.Stderr(); !strings.Contains(got, "still accepts writes; if this cluster is production") {
				return fmt.Errorf("got the log %q, want advice instead of a fence", got)
			}
			return nil
		})
		east.publish(t, released, "orders", 10, 20)
		west.felix(t, current, "mirror", "resync", "orders", "--yes", "--source", east.contextFile)
		west.felix(t, current, "mirror", "promote", "--all", "--source", east.contextFile)
		checkOffsetsKept(t, "orders", east.read(t, current, "orders", 20), west.read(t, current, "orders", 20))
	})
}

// awaitStreamsOf waits until a mirror has created a standby for each stream of the source.
func (d *deployment) awaitStreamsOf(t *testing.T, source *deployment) {
	t.Helper()
	var streams []admin.Stream
	testkit.Must(t, json.Unmarshal([]byte(source.felix(t, current, "stream", "list", "-o", "json")), &streams))
	for _, s := range streams {
		testkit.Retry(t, "create the standby "+s.Spec.Stream, pollInterval, func(ctx context.Context) error {
			_, err := d.admin().Stream(ctx, s.Spec.Name)
			return err
		})
	}
}
