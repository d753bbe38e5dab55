//go:build compat

package compat

import (
	"syscall"
	"testing"
)

// TestForcedRecovery upgrades a cluster that a release recovered from one survivor. A broker that the release fenced
// must stay fenced, even while the recovered cluster is down.
func TestForcedRecovery(t *testing.T) {
	t.Parallel()
	forEachStatefulRelease(t, func(t *testing.T, released *build) {
		d := newCluster(t, released, 2) // both brokers store every committed record
		d.startAll(t, released)
		d.felix(t, released, "stream", "create", "orders", "--shards", "2", "--durability", "Quorum")
		d.publish(t, released, "orders", 0, recordsBefore)
		written := d.read(t, released, "orders", recordsBefore)
		stop(t, syscall.SIGKILL, d.brokers...)

		survivor, lost := d.brokers[0], d.brokers[1]
		clusterFile := func(b *broker) object { return readYAML(t, b.data, "cluster.json") }
		d.felix(t, released, "cluster", "recover", "--config", survivor.config, "--confirm", as[string](clusterFile(survivor)["cluster"]))
		d.brokers = d.brokers[:1]
		d.startAll(t, released)
		d.start(t, lost, released)
		if err := lost.process.Wait(t); err == nil || clusterFile(lost)["superseded_by"] == nil {
			t.Fatalf("the release did not fence %s: %v", lost.name, err)
		}
		stop(t, syscall.SIGTERM, survivor)

		d.start(t, lost, current)
		if err := lost.process.Wait(t); err == nil || clusterFile(lost)["superseded_by"] != clusterFile(survivor)["cluster"] {
			t.Fatalf("%s is no longer fenced: %v", lost.name, err)
		}
		d.startAll(t, current)
		d.publish(t, current, "orders", recordsBefore, recordsAfter)
		checkOffsetsKept(t, "orders", written, d.read(t, current, "orders", recordsAfter))
	})
}
