package backup

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRestoresAsMuchStateAsAStartLoads(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	// With this memory limit, clients can store 15 MiB and a start loads 46 MiB.
	const limit, values, valueBytes = 64 << 20, 25, 1_000_000
	small := func(cfg *broker.Config) { cfg.Limits.MemoryBytes = limit }
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, r := t.Context(), simcluster.Start(t, 2, small), openRepository(t, t.TempDir())
		source := c.AddStandalone("source").Start()
		_, _, err := source.Admin().CreateCache(ctx, admin.CacheSpec{CacheName: admin.CacheName{Tenant: simcluster.Tenant, Namespace: "default", Cache: "c"}}, "")
		testkit.Must(t, err)
		cache := source.Client().Cache("default", "c")
		for i := range values {
			_, err := cache.Put(ctx, strconv.Itoa(i), make([]byte, valueBytes), 0)
			testkit.Must(t, err)
		}
		r.create(source.Admin())
		for _, n := range []*simcluster.Node{c.AddStandalone("target", small).Start(), c.Members()[0]} {
			wantRefused := func(via *admin.Client, remedy string) {
				o := RestoreOptions{Streams: []admin.Name{named("cache~c")}, As: named("cache~refused")}
				if _, err := r.Restore(ctx, asQuorum{via}, o); err == nil || !strings.Contains(err.Error(), remedy) {
					t.Errorf("restore to %s: got %v, want the remedy %q", n.Name, err, remedy)
				}
			}
			tenant := n.Admin()
			tenant.Token = c.Mint("cache.manage:cache:dev/*/*", "cache.write:cache:dev/*/*")
			wantRefused(tenant, "a token that may change the cluster")
			r.restore(asQuorum{n.Admin()}, RestoreOptions{})
			if e, _, err := n.Client().Cache("default", "c").Get(ctx, "9"); err != nil || len(e.Value) != valueBytes {
				t.Errorf("get from %s: got %d bytes, %v; want %d", n.Name, len(e.Value), err, valueBytes)
			}
			time.Sleep(5 * time.Second) // for the next status reports
			wantRefused(n.Admin(), "memory limit to more than 6")
			if caches, err := n.Admin().Entries(ctx); err != nil || len(caches) != 1 {
				t.Errorf("caches of %s after the refusals: got %d, %v; want 1", n.Name, len(caches), err)
			}
		}
	})
}

// announcedState adds up the memory that a restore announces.
type announcedState struct {
	Broker
	bytes int64
}

func (b *announcedState) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.Stream, error) {
	b.bytes += int64(req.StateBytes)
	return b.Broker.BeginRestore(ctx, req)
}

func TestRestoreAnnouncesOnlyTheStateThatItLeaves(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.fillCache(3, 1000)
		early := r.moment()
		r.create(busy(source, func() { source.put("hot", 2000) }))
		for name, until := range map[string]time.Time{"cache~whole": {}, "cache~rewound": early} {
			b := &announcedState{Broker: target}
			r.restore(b, RestoreOptions{Streams: []admin.Name{named("cache~c")}, As: named(name), Until: until})
			if want := target.state(name).Memory(); b.bytes != want {
				t.Errorf("announced memory of %s: got %d bytes, want %d", name, b.bytes, want)
			}
		}
	})
}
