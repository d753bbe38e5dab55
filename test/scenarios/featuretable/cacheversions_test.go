package featuretable

import (
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestCacheVersionsRiseWhenAKeyMovesToAQuieterShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w, n := oneBroker(t)
		for _, durability := range []string{"Durable", "Quorum"} {
			cache, least := n.Client().Cache(namespace, "c"), uint64(0)
			for _, shards := range []string{"3", "1", "2", "3"} {
				w.administer("cache", "create", "c", "--durability", durability, "--shards", shards)
				for range 6 {
					version, err := cache.Put(w.ctx(), keyFor(2, 3), []byte("value"), 0)
					if err != nil || version < least {
						t.Fatalf("%s with %s shards: version %d, %v; want at least %d", durability, shards, version, err, least)
					}
					least = version + 1
				}
				w.administer("cache", "drop", "c")
			}
		}
	})
}
