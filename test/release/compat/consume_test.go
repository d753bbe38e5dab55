//go:build compat

package compat

import (
	"strings"
	"testing"
)

// TestCurrentClientConsumesFromARelease verifies that a release's groups work with the current client, and that the
// client refuses the settings that the release cannot apply.
func TestCurrentClientConsumesFromARelease(t *testing.T) {
	t.Parallel()
	forEachStatefulRelease(t, func(t *testing.T, released *build) {
		d := newStandalone(t, released)
		d.startAll(t, released)
		d.felix(t, current, "stream", "create", "jobs", "--shards", "2")
		d.publish(t, current, "jobs", 0, 100)

		printed := map[string]bool{}
		for _, count := range []string{"40", "60"} {
			for line := range strings.Lines(d.felix(t, current, "sub", "jobs", "--group", "workers", "--count", count)) {
				printed[line] = true
			}
		}
		if len(printed) != 100 {
			t.Errorf("%d of 100 records were printed", len(printed))
		}
		d.felix(t, current, "group", "describe", "jobs", "workers")
		d.felix(t, current, "group", "dead-letters", "jobs", "workers")
		d.felix(t, current, "group", "redrive", "jobs", "workers", "--all")

		// Below format version 7 a broker does not count losses, so the client reports the unavailable offsets.
		hasPolicies, loss := released.format >= 7, "offsets 0 to 1 of shard 0"
		if hasPolicies {
			loss = "lost 2 records of shard 0"
		}
		d.felix(t, current, "stream", "create", "trimmed")
		d.felix(t, current, "group", "create", "trimmed", "workers")
		d.publish(t, current, "trimmed", 0, 3)
		d.felix(t, current, "stream", "trim", "trimmed", "--before", "2")
		sub := d.cli.Start(t, current.felix, "sub", "trimmed", "--group", "workers", "--count", "1")
		if output(t, sub); !strings.Contains(sub.Stderr(), loss) {
			t.Errorf("standard error: got %s, want %q", sub.Stderr(), loss)
		}

		for _, args := range [][]string{{"create", "jobs", "ledger", "--ordered"}, {"seek", "jobs", "ledger", "latest"}} {
			if err := d.cli.Start(t, current.felix, append([]string{"group"}, args...)...).Wait(t); (err == nil) != hasPolicies {
				t.Errorf("felix group %v: got error %v, want success: %t", args, err, hasPolicies)
			}
		}
		if list := d.felix(t, current, "group", "list"); strings.Contains(list, "ledger") != hasPolicies {
			t.Errorf("felix group list: got\n%s\nwant the group ledger: %t", list, hasPolicies)
		}
	})
}
