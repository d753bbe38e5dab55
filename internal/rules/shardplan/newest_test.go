package shardplan

import (
	"math/rand/v2"
	"testing"

	"felix.dev/felix/broker/wire"
)

func TestNewestRecordWinsInEveryOrderOfShards(t *testing.T) {
	type record struct {
		offset uint64
		wire.Attributes
	}
	l := Layout{Shards: 3, Epoch: 1}
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		shards, want := make([][]record, l.Shards), map[string]int64{}
		for i := range int64(30) {
			shard, key := rng.IntN(len(shards)), string(rune('a'+rng.IntN(4)))
			want[key] = 1e15 + i
			shards[shard] = append(shards[shard], record{uint64(len(shards[shard])), wire.Attributes{Keyed: true, Key: []byte(key), TimeMicros: want[key]}})
		}
		var newest Newest
		got := map[string]int64{}
		for left := 30; left > 0; {
			if shard := rng.IntN(len(shards)); len(shards[shard]) > 0 {
				r := shards[shard][0]
				if shards[shard], left = shards[shard][1:], left-1; newest.Admit(&l, uint32(shard), r.offset, &r.Attributes) {
					got[string(r.Key)] = r.TimeMicros
				}
			}
		}
		for key := range want {
			if got[key] != want[key] {
				t.Fatalf("seed %d, last admitted record of %q: got the time %d, want %d", seed, key, got[key], want[key])
			}
		}
	}
}
