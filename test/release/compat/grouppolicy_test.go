//go:build compat

package compat

import (
	"syscall"
	"testing"

	"felix.dev/felix/client"
)

// TestGroupsMigrateWhenFinalized verifies that the claims, dead letters and positions that a release stored remain
// valid when finalizing converts their format, and that the converted groups are stored durably.
func TestGroupsMigrateWhenFinalized(t *testing.T) {
	t.Parallel()
	released := releases[1]
	d := newCluster(t, released, 3)
	d.startAll(t, released)
	var groups fixtures
	for _, name := range []string{"Durable", "Quorum"} {
		d.felix(t, released, "stream", "create", name, "--durability", name)
		groups = append(groups, &groupFixture{stream: client.Stream{Namespace: "default", Name: name}})
	}
	groups.write(t, d, released)
	d.roll(t, current)
	groups.write(t, d, current)
	d.felix(t, current, "cluster", "finalize")
	groups.verify(t, d, current)
	groups.write(t, d, current)
	stop(t, syscall.SIGKILL, d.brokers...)
	d.startAll(t, current)
	groups.verify(t, d, current)
}
