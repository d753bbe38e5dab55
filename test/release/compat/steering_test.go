//go:build compat

package compat

import (
	"strings"
	"syscall"
	"testing"
)

// TestSteeringAfterAnUpgrade uses the features of format version 7 on a cluster that an earlier release created.
func TestSteeringAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	released := releases[1]
	d := newCluster(t, released, 3)
	d.startAll(t, released)
	d.felix(t, released, "stream", "create", "s", "--shards", "2")
	d.publish(t, released, "s", 0, 100)
	before := d.read(t, released, "s", 100)
	d.roll(t, current)
	refused := d.cli.Start(t, current.felix, "cluster", "pin", "s", "0")
	if err := refused.Wait(t); err == nil || !strings.Contains(refused.Stderr(), "felix cluster finalize") {
		t.Fatalf("a pin before finalizing: %v", err)
	}

	d.felix(t, current, "cluster", "finalize")
	d.felix(t, current, "cluster", "rebalance", "--auto", "off")
	d.felix(t, current, "cluster", "pin", "s", "0")
	d.felix(t, current, "cluster", "pin", "1")
	d.felix(t, current, "cluster", "add-groups", "--total", "10")
	last := d.brokers[len(d.brokers)-1]
	stop(t, syscall.SIGKILL, last)
	d.wantRefused(t, last, released)
	d.start(t, last, current)
	d.awaitHealthy(t)
	st, err := d.status(t.Context(), last)
	if err != nil || st.Rebalancing.Automatic || len(st.PinnedShards) != 1 || len(st.Groups) != 11 || st.Groups[1].Pin == "" {
		t.Fatalf("status after a restart: %+v, %v", st, err)
	}
	checkOffsetsKept(t, "s", before, d.read(t, current, "s", 100))
}
