//go:build compat

package compat

import (
	"os"
	"syscall"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// TestVolumeReturnsAmongReleasedBrokers upgrades only the broker whose volume a release has replaced. The other brokers
// must accept the return of its shards, and the release must serve them after a rollback.
func TestVolumeReturnsAmongReleasedBrokers(t *testing.T) {
	t.Parallel()
	forEachMixedRelease(t, func(t *testing.T, released *build) {
		d := newCluster(t, released, 3)
		d.startAll(t, released)
		d.felix(t, released, "stream", "create", "orders", "--shards", "3", "--durability", "Durable")
		d.publish(t, released, "orders", 0, recordsBefore)
		written := d.read(t, released, "orders", recordsBefore)

		b := d.brokers[2]
		stop(t, syscall.SIGKILL, b)
		testkit.Must(t, os.Rename(b.data, b.data+".intact"))
		d.start(t, b, released)
		d.awaitHealthy(t)
		stop(t, syscall.SIGTERM, b)
		testkit.Must(t, os.RemoveAll(b.data))
		testkit.Must(t, os.Rename(b.data+".intact", b.data))

		config := readYAML(t, b.config)
		as[object](config["cluster"])["rejoin"] = true
		b.writeConfig(t, config)
		d.start(t, b, current)
		d.awaitHealthy(t)
		checkOffsetsKept(t, "orders", written, d.read(t, current, "orders", recordsBefore))

		stop(t, syscall.SIGTERM, b)
		d.start(t, b, released)
		d.awaitHealthy(t)
		d.publish(t, released, "orders", recordsBefore, recordsAfter)
		checkOffsetsKept(t, "orders", written, d.read(t, released, "orders", recordsAfter))
	})
}
