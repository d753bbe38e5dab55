package storage

import (
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/internal/testkit"
)

func TestCacheOverwritesAreReclaimedFromWAL(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a").Start()
		c.AwaitInSync()
		brokertest.CreateStream(t, a, brokertest.CacheSpec("c", "Quorum", 1))
		value := strings.Repeat("v", 256<<10)
		for range 2 { // after a restart, the idle groups contain only their elections
			cache := a.Client().Cache("default", "c")
			var version uint64
			for range 96 {
				version = brokertest.PutKey(t, cache, "k", value)
			}
			testkit.Eventually(t, "the WAL shrinks", func() bool { return parts.Of(a.Broker()).WAL.Stats().Bytes < 20<<20 })
			a.Stop()
			a.Start()
			brokertest.ExpectKey(t, a.Client().Cache("default", "c"), "k", value, version)
		}
	})
}

// Expiry appends records, which would move the end of a shard away from that of its backup.
func TestPendingRestoreIsExcludedFromCacheExpiry(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		b := brokertest.AddMember(c, "a").Start().Broker()
		c.AwaitInSync()
		backups := adminapi.Backups{Streams: parts.Of(b).API}
		for finished, durability := range []string{"Durable", "Quorum"} {
			spec := brokertest.CacheSpec(durability, durability, 1)
			s, err := backups.BeginRestore(t.Context(), admin.RestoreRequest{Spec: spec, Source: "backup", FirstOffsets: []uint64{0}})
			testkit.Must(t, err)
			testkit.Eventually(t, "the shard opens", func() bool { return parts.Of(b).Streams.Get(spec.CatalogName()).Status(0).Route.Local != nil })
			if n := len(slices.Collect(parts.Of(b).Streams.CacheShards)); n != finished {
				t.Errorf("%s: expiry covers %d shards during the restore, want %d", durability, n, finished)
			}
			_, err = backups.FinishRestore(t.Context(), spec.Name, admin.FinishRestoreRequest{Incarnation: s.Incarnation, NextOffsets: []uint64{0}})
			testkit.Must(t, err)
			testkit.Eventually(t, "expiry covers the shard", func() bool { return len(slices.Collect(parts.Of(b).Streams.CacheShards)) == finished+1 })
		}
	})
}
