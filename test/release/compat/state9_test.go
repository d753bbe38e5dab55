//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// The fixtures in this file need format version 9.

// revocationFixture stores permanent, expiring and lifted revocations in the catalog.
type revocationFixture struct {
	writes  int
	revoked []admin.Revocation
}

func (f *revocationFixture) write(s session) {
	f.writes++
	subject := func(kind string) string { return fmt.Sprint(kind, "-", f.writes) }
	s.felix("token", "revoke", "--subject", subject("permanent"))
	s.felix("token", "revoke", "--subject", subject("expiring"), "--keep", "720h")
	s.felix("token", "revoke", "--subject", subject("lifted"))
	_, err := s.d.admin().LiftRevocation(s.Context(), s.d.client.Tenant, subject("lifted"))
	testkit.Must(s, err)

	f.revoked = f.list(s)
	s.equal("number of revoked subjects", len(f.revoked), 2*f.writes)
}

func (f *revocationFixture) verify(s session) {
	s.equal("revocations", f.list(s), f.revoked)
}

// list returns the revocations that are in effect.
func (*revocationFixture) list(s session) []admin.Revocation {
	all, err := s.d.admin().Revocations(s.Context(), admin.RevocationQuery{Tenant: s.d.client.Tenant})
	testkit.Must(s, err)
	return slices.DeleteFunc(all.Revocations, func(r admin.Revocation) bool { return r.Cutoff.IsZero() })
}

// keptTombstoneFixture stores a compacted stream with Kafka's routing and an added shard. Keys that moved to the new shard
// are deleted there, so their tombstones must stay while the first shard has their values.
type keptTombstoneFixture struct {
	stream  client.Stream
	written bool
}

func (f *keptTombstoneFixture) write(s session) {
	if f.written {
		return
	}
	f.written = true
	publish := func(key string, deleted bool) {
		m := client.Message{Key: []byte(key), Tombstone: deleted}
		if !deleted {
			m.Payload = []byte(key)
		}
		_, err := s.client.Publish(s.Context(), f.stream, m)
		testkit.Must(s, err)
	}
	for n := range routingKeys {
		publish(fmt.Sprint("key", n), false)
	}
	s.felix("stream", "update", f.stream.Name, "--shards", "2")
	for n := range routingKeys {
		if isDeletedKey(n) {
			publish(fmt.Sprint("key", n), true)
		}
	}
	for n := range routingKeys { // compaction does not reach a shard's last record
		publish(fmt.Sprint("later", n), false)
	}
	testkit.Retry(s, "keep the tombstones of "+f.stream.Name, pollInterval, func(ctx context.Context) error {
		if f.keptRanges(ctx, s) == 0 {
			return errors.New("the added shard keeps no tombstones yet")
		}
		return nil
	})
}

func (f *keptTombstoneFixture) verify(s session) {
	table, err := s.client.OpenTable(s.Context(), f.stream, client.TableConfig{})
	testkit.Must(s, err)
	defer table.Close()
	testkit.Must(s, table.WaitSynced(s.Context()))
	for n := range routingKeys {
		key := fmt.Sprint("key", n)
		_, found := table.Get(key)
		s.equal(f.stream.Name+": has "+key, found, !isDeletedKey(n))
	}
	if !s.d.restored { // a restored shard checks its tombstones again
		s.equal(f.stream.Name+": keeps tombstones", f.keptRanges(s.Context(), s) > 0, true)
	}
}

func isDeletedKey(n int) bool { return n%2 == 0 }

// keptRanges returns the number of ranges of tombstones that the added shard keeps.
func (f *keptTombstoneFixture) keptRanges(ctx context.Context, s session) int {
	api, name := s.d.admin(), s.d.name(f.stream.Name)
	st, err := api.Stream(ctx, name)
	testkit.Must(s, err)
	s.equal(f.stream.Name+": routing", st.Spec.Routing, "murmur2")
	bounds, err := adminretry.Do(ctx, func(ctx context.Context) (admin.LogBounds, error) {
		return api.ReadBounds(ctx, admin.ShardRef{Name: name, Incarnation: st.Incarnation, Shard: 1})
	})
	testkit.Must(s, err)
	if len(bounds.Kept) == 0 {
		return 0
	}
	kept, err := shardstate.ParseKept(bounds.Kept)
	testkit.Must(s, err)
	return len(kept.Ranges)
}
