package felixtest

import (
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
)

// StreamOption changes the settings of a new stream.
type StreamOption func(*admin.StreamSpec)

// CacheOption changes the settings of a new cache.
type CacheOption func(*admin.CacheSpec)

// Shards returns an option that sets a stream's shard count.
func Shards(n uint32) StreamOption { return func(s *admin.StreamSpec) { s.Shards = n } }

// CreateStream creates a stream, which by default is Durable and has one shard. The test fails if the stream exists.
func (b *Broker) CreateStream(t testing.TB, name string, options ...StreamOption) client.Stream {
	t.Helper()
	spec := admin.StreamSpec{Name: admin.Name{Tenant: Tenant, Namespace: Namespace, Stream: name}}
	for _, option := range options {
		option(&spec)
	}
	b.create(t, "stream "+name, spec)
	return client.Stream{Namespace: spec.Namespace, Name: spec.Stream}
}

// CreateCache creates a cache, and returns its handle on Client. The test fails if the cache exists.
func (b *Broker) CreateCache(t testing.TB, name string, options ...CacheOption) *client.Cache {
	t.Helper()
	spec := admin.CacheSpec{CacheName: admin.CacheName{Tenant: Tenant, Namespace: Namespace, Cache: name}}
	for _, option := range options {
		option(&spec)
	}
	b.create(t, "cache "+name, spec.Entry())
	return b.client.Cache(spec.Namespace, spec.Cache)
}

func (b *Broker) create(t testing.TB, what string, spec admin.StreamSpec) {
	t.Helper()
	ctx, cancel := stepContext(t)
	defer cancel()
	switch _, created, err := b.broker.Admin().CreateStream(ctx, spec, ""); {
	case err != nil:
		t.Fatalf("felixtest: create %s: %v", what, err)
	case !created:
		t.Fatalf("felixtest: create %s: it exists already; give each test that shares a broker its own name", what)
	}
}
