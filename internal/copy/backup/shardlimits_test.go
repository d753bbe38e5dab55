package backup

import (
	"path"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestShardAboveItsEqualShareIsRestoredWholeOrRefused(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, r := t.Context(), simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		n := c.AddStandalone("source").Start()
		source := &deployment{Client: n.Admin(), records: n.Client(), t: t}
		for name, records := range map[string]int{"few": 1, "orders": 96} {
			source.create(admin.StreamSpec{Name: named(name), Retention: admin.Retention{MaxBytes: 2 << 20}})
			source.publish(name, records, 16<<10)
			_, err := source.UpdateStream(ctx, named(name), admin.StreamChange{Shards: new(uint32(4))})
			testkit.Must(t, err)
		}
		want := source.events("orders")
		r.create(source)

		n = c.AddStandalone("target")
		testkit.Must(t, vfs.MkdirAllSync(n.Disk(), simcluster.DataDir, 0o750))
		testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), path.Join(simcluster.DataDir, "unfinalized"), nil, 0o640))
		target := &deployment{Client: n.Start().Admin(), t: t}
		if _, err := r.Restore(ctx, target, RestoreOptions{}); err == nil || !strings.Contains(err.Error(), "--no-retention") {
			t.Fatalf("restore before format version 8: got %v, want the remedy --no-retention", err)
		}
		if streams, err := target.Entries(ctx); err != nil || len(streams) != 0 {
			t.Fatalf("streams after the refusal: got %d, %v; want none", len(streams), err)
		}
		r.restore(target, RestoreOptions{Streams: []admin.Name{named("few")}})
		unlimited := ordersAs("unlimited")
		unlimited.NoRetention = true
		r.restore(target, unlimited)

		_, err := target.Finalize(ctx, "")
		testkit.Must(t, err)
		r.restore(target, RestoreOptions{})
		cluster := &deployment{Client: c.Add("member").Start().Admin(), t: t}
		r.restore(asQuorum{cluster}, RestoreOptions{})
		time.Sleep(15 * time.Second) // for retention
		target.wantEvents("unlimited", want)
		target.wantEvents("orders", want)
		cluster.wantEvents("orders", want)
	})
}
