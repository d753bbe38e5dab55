package timeindex

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"
)

func TestSearchMatchesScanAfterRestarts(t *testing.T) {
	for seed := range uint64(40) {
		t.Log("seed", seed)
		rng, l := rand.New(rand.NewPCG(seed, 1)), testLog{recordBytes: PageBytes >> (seed % 8)}
		for range 100 {
			for range 6 {
				l.times = append(l.times, rng.Int64N(int64(len(l.times))+50))
				_, _, _ = l.index.Extend(l.oldest, uint64(len(l.times)), l.read)
			}
			durable := uint64(len(l.times)) - rng.Uint64N(5)
			l.index, l.oldest = Decode(l.index.Encode(durable)), rng.Uint64N(durable)
			l.times = append(l.times[:durable], rng.Int64N(int64(durable)+99))
			l.check(t, rng.Int64N(int64(durable)+50))
			l.check(t, Highest)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add((&Index{oldest: 1, spans: []span{{2, -1, 10}, {9, 7, PageBytes}}}).Encode(8))
	f.Fuzz(func(t *testing.T, b []byte) {
		x := Decode(b)
		if got := x.Encode(math.MaxUint64); x.End() > 0 && !bytes.Equal(got, b) {
			t.Fatalf("Encode after Decode: got %x, want %x", got, b)
		}
		l := testLog{times: []int64{3, 1, 7, 5}}
		_, _, _ = x.Step(Highest, 0, 4, l.read)
	})
}
