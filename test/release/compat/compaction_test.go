//go:build compat

package compat

import (
	"slices"
	"syscall"
	"testing"

	"felix.dev/felix/internal/testkit/keytable"
)

// TestCompactionAfterAnUpgrade verifies that a release's compact streams keep every record until each is opted in, and then
// compact to the same table, together with newer compressed records.
func TestCompactionAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	const valueBytes = 16 << 10 // closes a segment every few records
	// Earlier releases have no compact streams or tombstones.
	d := newCluster(t, releases[2], 1)
	d.startAll(t, d.released)
	api, c := d.admin(), d.dial(t)
	var optedIn, kept []*keytable.Table
	for _, durability := range []string{"Durable", "Quorum"} {
		create := func(name string) *keytable.Table {
			d.felix(t, d.released, "stream", "create", name, "--durability", durability, "--compact")
			table := keytable.New(t, d.name(name))
			table.Write(c, valueBytes, "old", "replaced", "deleted", "old", "-deleted", "deleted later", "old")
			return table
		}
		optedIn, kept = append(optedIn, create(durability)), append(kept, create(durability+"-kept"))
	}
	wantLogs := func(when string, tables []*keytable.Table, want [3]int) {
		t.Helper()
		for _, table := range tables {
			log := table.Verify(api)
			if got := [3]int{log.Values, log.Tombstones, log.Removals}; got != want {
				t.Errorf("values, tombstones and removed records of %s %s: got %v, want %v", table.Name, when, got, want)
			}
		}
	}

	d.roll(t, current)
	d.felix(t, current, "cluster", "finalize")
	wantLogs("after finalizing", optedIn, [3]int{6, 1, 0})
	c = d.dial(t)
	for _, table := range slices.Concat(kept, optedIn) {
		d.felix(t, current, "stream", "update", table.Name.Stream, "--storage-compression", "zstd", "--compaction-max-lag", "1ms")
		table.Write(c, valueBytes, "replaced", "replaced", "-deleted later", "new")
		if got := table.Verify(api).PlainValues; got != 6 {
			t.Errorf("uncompressed values of %s: got %d, want the release's 6", table.Name, got)
		}
	}
	for _, table := range optedIn {
		d.felix(t, current, "stream", "update", table.Name.Stream, "--compaction")
	}
	for _, table := range optedIn {
		table.AwaitCompacted(api, 2)
	}

	stop(t, syscall.SIGKILL, d.brokers...)
	d.startAll(t, current)
	wantLogs("without opting in", kept, [3]int{9, 2, 0})
	wantLogs("after opting in", optedIn, [3]int{3, 2, 6})
	for _, table := range optedIn {
		var got []string
		for _, r := range decodeLines[metadataRecord](t, d.printAll(t, d.released, table.Name.Stream, 5)) {
			got = append(got, r.Key)
		}
		if want := []string{"deleted", "old", "replaced", "deleted later", "new"}; !slices.Equal(got, want) {
			t.Errorf("read %s with the release: got keys %q, want %q", table.Name, got, want)
		}
	}
}
