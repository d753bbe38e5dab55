package shardplan

import (
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/wire"
)

type placedRecord struct {
	key    byte
	shard  uint32
	offset uint64
}

// randomGrowth returns a stream that has grown, and its records in the order that one shard would have stored them.
func randomGrowth(seed uint64, routed bool) (l Layout, records []placedRecord) {
	rng := rand.New(rand.NewPCG(seed, 0))
	l = Layout{Shards: 1 + rng.Uint32N(4), Routing: []wire.Routing{wire.RoutingModulo, wire.RoutingJump}[seed%2], Epoch: 1, Routed: routed}
	var next []uint64
	for epochs := 1 + rng.Uint32N(5); ; l.Epoch++ {
		for len(next) < int(l.Shards) {
			next = append(next, rng.Uint64N(3))
		}
		for range rng.IntN(40) {
			key := []byte{byte(rng.IntN(12))}
			if !routed { // a publisher with its own hash
				key = append(key, byte(l.Epoch))
			}
			shard := wire.ShardOf(key, true, l.Shards, l.Routing)
			records = append(records, placedRecord{key[0], shard, next[shard]})
			next[shard] += 1 + rng.Uint64N(2)
		}
		if l.Epoch == epochs {
			return l, records
		}
		a := wire.ShardAddition{From: l.Shards, To: l.Shards + 1 + rng.Uint32N(4), Tails: slices.Clone(next), Sealed: true}
		l.History, l.Shards = append(l.History, a), a.To
	}
}

func (r placedRecord) in(part Range) bool {
	return r.shard == part.Shard && part.Start <= r.offset && r.offset < part.End
}

func TestChainReadsAKeyLikeOneShard(t *testing.T) {
	for seed := range uint64(500) {
		l, records := randomGrowth(seed, true)
		for key := range byte(12) {
			want := slices.DeleteFunc(slices.Clone(records), func(r placedRecord) bool { return r.key != key })
			var got []placedRecord
			for _, part := range l.Chain([]byte{key}) {
				got = append(got, slices.DeleteFunc(slices.Clone(want), func(r placedRecord) bool { return !r.in(part) })...)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d: reading the chain of key %d: got %v, want %v", seed, key, got, want)
			}
		}
	}
}

// A barrier without newer records cannot deadlock, because the oldest undelivered record is always due.
func TestBarrierHasAKeysOlderRecordsAndNoNewerRecord(t *testing.T) {
	for seed := range uint64(500) {
		l, records := randomGrowth(seed, seed%3 != 0)
		for i, r := range records {
			earlier, until := l.Barrier(r.shard, r.offset)
			if last, _ := l.Barrier(r.shard, until-1); until <= r.offset || !slices.Equal(last, earlier) {
				t.Fatalf("seed %d: barrier of %v just below %d: got %v, want %v", seed, r, until, last, earlier)
			}
			for j, other := range records {
				got := slices.ContainsFunc(earlier, other.in)
				if got && j >= i || !got && j < i && other.key == r.key && other.shard != r.shard {
					t.Fatalf("seed %d: barrier %v of %v contains %v: got %t, want %t", seed, earlier, r, other, got, !got)
				}
			}
		}
	}
}

func TestBarrierAfterDoublingHasOneShardPerAddition(t *testing.T) {
	l := Layout{Shards: 1, Routing: wire.RoutingModulo, Routed: true}
	for ; l.Shards < 1024; l.Shards *= 2 {
		l.History = append(l.History, wire.ShardAddition{From: l.Shards, To: 2 * l.Shards, Tails: make([]uint64, l.Shards), Sealed: true})
	}
	if got, _ := l.Barrier(1023, 0); len(got) != len(l.History) {
		t.Errorf("barrier of the last shard: got %v, want %d ranges", got, len(l.History))
	}
}

func TestBarrierOutlastsAnUnsealedAddition(t *testing.T) {
	l := Layout{Shards: 3, History: wire.ShardHistory{{From: 1, To: 2, Tails: []uint64{10}, Sealed: true}, {From: 2, To: 3}}}
	for _, shard := range []uint32{1, 2} {
		if got, _ := l.Barrier(shard, 0); !slices.Equal(got, []Range{{End: 10}}) {
			t.Errorf("barrier of shard %d: got %v, want shard 0 up to offset 10", shard, got)
		}
	}
}
