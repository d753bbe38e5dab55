package sizelimit

import (
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

func sized(shards uint32, maxBytes, shardBytes int64) *catalog.StreamSpec {
	return &catalog.StreamSpec{Shards: shards, Retention: catalog.Retention{MaxBytes: maxBytes}, ShardBytes: shardBytes}
}

func TestShardLimitAfterChange(t *testing.T) {
	for name, test := range map[string]struct {
		before, after *catalog.StreamSpec
		sizes         []int64
		want          int64
		refused       bool // if only equal shares are possible
	}{
		"added shards":                {sized(1, 800, 0), sized(8, 800, 0), []int64{600}, 800, true},
		"added shards, small stream":  {sized(2, 800, 0), sized(8, 800, 0), []int64{0, 100}, 400, false},
		"added shards, unknown size":  {sized(2, 800, 0), sized(8, 800, 0), []int64{0, Unknown}, 400, true},
		"added shards and size":       {sized(1, 800, 0), sized(8, 6400, 0), []int64{800}, 0, false},
		"added shards and first size": {sized(1, 0, 0), sized(8, 800, 0), []int64{900}, 800, true},
		"first size, uneven shards":   {sized(4, 0, 0), sized(4, 800, 0), []int64{900, 50, 50, 0}, 700, false},
		"lowered size, even shards":   {sized(2, 800, 0), sized(2, 400, 0), []int64{300, 400}, 0, false},
		"lowered size, small shards":  {sized(2, 800, 0), sized(2, 400, 0), []int64{10, 0}, 0, false},
		"raised size":                 {sized(4, 800, 800), sized(4, 1600, 800), []int64{700, 0, 0, 0}, 800, false},
		"removed size":                {sized(2, 800, 800), sized(2, 0, 800), []int64{700, 0}, 0, false},
	} {
		if got := AfterChange(test.before, test.after, test.sizes); got != test.want {
			t.Errorf("%s: AfterChange = %d, want %d", name, got, test.want)
		}
		if err := CheckEqualShares(test.before, test.after, test.sizes); (err != nil) != test.refused {
			t.Errorf("%s: CheckEqualShares = %v, want an error: %t", name, err, test.refused)
		}
	}
}

func TestLimitRemovesOnlyTheExcess(t *testing.T) {
	rng := testkit.Rand(t)
	for range 500 {
		spec, sizes := sized(1, 1<<20, 0), []int64{0}
		retain := func() (total int64) {
			for i := range sizes {
				sizes[i] = min(sizes[i], OfShard(spec))
				total += sizes[i]
			}
			return total
		}
		for range 40 {
			sizes[rng.IntN(len(sizes))] += rng.Int64N(1 << 19)
			before, next := retain(), *spec
			if rng.IntN(4) == 0 {
				next.Shards += rng.Uint32N(3)
				next.Retention.MaxBytes = 1 << (19 + rng.IntN(3))
				next.ShardBytes = AfterChange(spec, &next, sizes)
			} else {
				next.ShardBytes = AfterGrowth(spec, sizes)
			}
			spec, sizes = &next, append(sizes, make([]int64, next.Shards-spec.Shards)...)
			limit := spec.Retention.MaxBytes
			least, most := min(before, limit-int64(spec.Shards)), limit+limit/50
			if got := retain(); got < least || got > most {
				t.Fatalf("%d bytes under a limit of %d: retained %d as %v, want %d to %d", before, limit, got, sizes, least, most)
			}
		}
	}
}
