//go:build compat

package compat

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// TestShardsMoveBetweenReleases moves Durable shards and their state from the current build to the released one and back.
func TestShardsMoveBetweenReleases(t *testing.T) {
	t.Parallel()
	forEachMixedRelease(t, func(t *testing.T, released *build) {
		d := newCluster(t, released, 2)
		d.startAll(t, released)
		d.felix(t, released, "stream", "create", "moved", "--shards", "2")
		d.publish(t, released, "moved", 0, 500)
		state := createFixtures(t, d, released, "Durable")
		state.write(t, d, released)
		stop(t, syscall.SIGTERM, d.brokers[0])
		d.start(t, d.brokers[0], current)

		for _, from := range d.brokers {
			d.awaitHealthy(t)
			d.felix(t, current, "cluster", "drain", from.name, "--no-wait")
			testkit.Retry(t, "the shards have moved", pollInterval, func(ctx context.Context) error {
				status, err := d.status(ctx, from)
				for _, b := range status.Brokers {
					if b.Node == from.name && b.Shards > 0 {
						return fmt.Errorf("%s owns %d shards", b.Node, b.Shards)
					}
				}
				return err
			})
			d.read(t, current, "moved", 500)
			state.verify(t, d, released)
			state.write(t, d, current)
			d.felix(t, current, "cluster", "undrain", from.name)
		}
	})
}
