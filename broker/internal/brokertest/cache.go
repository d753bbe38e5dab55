package brokertest

import (
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// CacheSpec returns the catalog entry of a cache.
func CacheSpec(name, durability string, shards uint32) admin.StreamSpec {
	return admin.CacheSpec{CacheName: Named(name).CacheName(), Durability: durability, Shards: shards}.Entry()
}

// PutKey stores a value and returns its version.
func PutKey(t *testing.T, c *client.Cache, key, value string) uint64 {
	t.Helper()
	version, err := c.Put(t.Context(), key, []byte(value), 0)
	testkit.Must(t, err)
	return version
}

// ExpectKey checks a key's value and version.
func ExpectKey(t *testing.T, c *client.Cache, key, value string, version uint64) {
	t.Helper()
	if e, found, err := c.Get(t.Context(), key); !found || string(e.Value) != value || e.Version != version {
		t.Fatalf("get %s: %.20q at version %d, %t, %v; want %.20q at %d", key, e.Value, e.Version, found, err, value, version)
	}
}
