//go:build compat

package compat

import (
	"syscall"
	"testing"
)

// TestBackups restores the backups of a release with the current build. It also upgrades a deployment that the release
// restored, whose logs have offset gaps.
func TestBackups(t *testing.T) {
	t.Parallel()
	forEachStatefulRelease(t, func(t *testing.T, released *build) {
		for name, restorer := range map[string]*build{"restored after upgrade": current, "restored before upgrade": released} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				if restorer == released {
					soakUnlessNewest(t, released)
				}
				checkRestores(t, released, restorer)
			})
		}
	})
}

func checkRestores(t *testing.T, released, restorer *build) {
	source, target := newCluster(t, released, 1), t.TempDir()
	source.startAll(t, released)
	streams := map[string][]record{"Durable": nil, "Quorum": nil}
	for name := range streams {
		source.felix(t, released, "stream", "create", name, "--shards", "2", "--durability", name)
		source.publish(t, released, name, 0, recordsBefore/2)
	}
	state := createFixtures(t, source, released, "Durable", "Quorum")
	state.write(t, source, released)
	source.felix(t, released, "backup", "create", target)

	// The second backup is incremental.
	for name := range streams {
		source.publish(t, released, name, recordsBefore/2, recordsBefore)
		streams[name] = source.read(t, released, name, recordsBefore)
	}
	state.write(t, source, released)
	source.felix(t, released, "backup", "create", target)
	stop(t, syscall.SIGKILL, source.brokers...)

	d := newCluster(t, released, 1)
	d.startAll(t, restorer)
	d.felix(t, restorer, "backup", "restore", target)
	d.restored = true
	if restorer != current {
		stop(t, syscall.SIGKILL, d.brokers...)
		d.startAll(t, current)
	}
	state.verify(t, d, current)
	state.write(t, d, released)
	for name, written := range streams {
		d.publish(t, current, name, recordsBefore, recordsAfter)
		checkOffsetsKept(t, name, written, d.read(t, current, name, recordsAfter))
	}

	// The current build adds a backup to the same target, and reads all three.
	d.felix(t, current, "backup", "create", target)
	d.felix(t, current, "backup", "verify", target)
}
