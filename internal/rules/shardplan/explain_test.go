package shardplan

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"felix.dev/felix/broker/wire"
)

func TestFNVMatchesSarama(t *testing.T) {
	sarama := kgo.SaramaCompatHasher(func(key []byte) uint32 {
		sum := fnv.New32a()
		_, _ = sum.Write(key)
		return sum.Sum32()
	})
	for i := range 500 {
		key, h := fmt.Append(nil, i), keyHash{used: byFNV1a}
		if got, want := h.shardOf(key, uint32(1+i%13), 0), sarama(key, 1+i%13); int(got) != want {
			t.Fatalf("shard of %s among %d: got %d, want %d", key, 1+i%13, got, want)
		}
	}
}

func TestRecordedFactsCoverEveryWrite(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := Layout{Shards: 1 + random.Uint32N(6), Routing: wire.Routing(random.IntN(4)), Epoch: 1, Routed: true}
		hashes, outdated, custom := random.Perm(len(keyHashes))[:1+random.IntN(2)], seed%2 == 0, seed%5 == 0
		counts, tails := []uint32{l.Shards}, make([]uint64, 100)
		stored := map[string][]Range{}
		for range 60 {
			if random.IntN(20) == 0 {
				to := l.Shards + 1 + random.Uint32N(5)
				l.History = append(l.History, wire.ShardAddition{From: l.Shards, To: to, Tails: slices.Clone(tails[:l.Shards]), Sealed: true})
				l.Shards, counts = to, append(counts, to)
			}
			key, count := fmt.Append(nil, "k", random.IntN(10)), l.Shards
			if outdated {
				count = counts[random.IntN(len(counts))]
			}
			shard := keyHashes[hashes[random.IntN(len(hashes))]].shardOf(key, count, l.Routing)
			if custom {
				shard = random.Uint32N(count)
			}
			facts := l.Explain(shard, wire.Metadata(nil).Append(1, wire.Attributes{Keyed: true, Key: key}))
			l = l.WithPlacement(Chosen|facts, new(slices.Clone(tails[:l.Shards])))
			stored[string(key)] = append(stored[string(key)], Range{Shard: shard, Start: tails[shard]})
			tails[shard]++
		}
		for key, records := range stored {
			ranges := slices.Collect(l.strayRanges([]byte(key)))
			for _, r := range records {
				if !slices.ContainsFunc(ranges, func(part Range) bool { return part.Shard == r.Shard && part.Start <= r.Start }) {
					t.Fatalf("seed %d: ranges of %s: got %v, want one with offset %d of shard %d", seed, key, ranges, r.Start, r.Shard)
				}
			}
		}
		if p := l.Placement(); !custom && (p.Unbounded() || len(hashes) == 1 && (p.Mixed() || !outdated && p.Spread())) {
			t.Fatalf("seed %d: facts of the hashes %v: got %#x, want no disagreement that did not happen", seed, hashes, p)
		}
	}
}
