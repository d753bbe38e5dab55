package replica

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/testkit"
)

func TestDigestDependsOnlyOnOffsetsAndPayloads(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 1, nil)
		a := b.lead(0)
		batched, single, changed := b.openShard(a, 0, Opening{}), b.openShard(a, 1, Opening{}), b.openShard(a, 2, Opening{})
		a.mustPublish(batched, "a", "b", "c", "d")
		a.mustPublish(changed, "a", "b", "x", "d")
		for _, payload := range []string{"a", "b", "c", "d"} {
			a.mustPublish(single, payload)
		}
		for _, tc := range []struct {
			from, to, next uint64
			maxBytes       int
		}{{0, 4, 4, 1000}, {1, 3, 3, 1000}, {0, 4, 2, 20}, {3, 4, 4, 1}} {
			digest := func(key ShardKey) Digest {
				d, err := a.g.Digest(t.Context(), key, tc.from, tc.to, tc.maxBytes)
				if err != nil || d.Next != tc.next || d.Records != tc.next-tc.from || d.End != 4 {
					t.Fatalf("%+v: got %+v, %v", tc, d, err)
				}
				return d
			}
			if digest(batched) != digest(single) {
				t.Errorf("%+v: batching changes the digest", tc)
			}
			if differ := digest(batched) != digest(changed); differ != (tc.from <= 2 && tc.next > 2) {
				t.Errorf("%+v: digests differ: %v", tc, differ)
			}
		}
	})
}

func TestQuarantineListsShardsOfSnapshotAndLog(t *testing.T) {
	snapshot, err := (&manifest{nextSlot: 1, shards: []manifestEntry{{Opening: Opening{Key: testKey(0)}}}}).encode()
	if err != nil {
		t.Fatal(err)
	}
	var got []ShardKey
	g := &Group{cfg: Config{QuarantineLogs: func(_ string, keys []ShardKey) error { got = keys; return nil }}}
	err = g.Quarantine("", snapshot, func(yield func([]byte, error) bool) {
		_ = yield(appendTrims(nil, nil), nil) && yield((&change{kindOpen, Opening{Key: testKey(1)}}).encode())
	})
	if diff := cmp.Diff(got, []ShardKey{testKey(0), testKey(1)}); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}
