package kafka

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"felix.dev/felix/broker/stream"
)

func TestCutEqualsEncodingTheRemainingRecords(t *testing.T) {
	for seed := range uint64(50) {
		rng, key, records := rand.New(rand.NewPCG(seed, 0)), shardKey{appendTime: seed%2 == 0}, make([]stream.Record, 20)
		for i := range records {
			r := &records[i]
			r.Offset, r.Payload, r.TimeMicros = uint64(10*i+rng.IntN(10)), make([]byte, rng.IntN(200)), int64(i/7*1000)
			r.HasProducerTime, r.ProducerTime = i > 10, int64(rng.Uint64())>>rng.IntN(64)
		}
		whole := encodeBatches(key, 0, records, nil)[0]
		for i := 1; i < len(records); i++ {
			from := records[i-1].Offset + 1
			got, want := whole.cut(from, math.MaxInt), encodeBatches(key, from, records[i:], nil)[0]
			if !bytes.Equal(got.data, want.data) || got.next != want.next || got.records != want.records {
				t.Fatalf("seed %d, cut at %d: got %+v, want %+v", seed, from, got, want)
			}
		}
	}
}

func BenchmarkEncodeBatches(b *testing.B) {
	for _, perBatch := range []int{1, 128, maxReadRecords} {
		b.Run(fmt.Sprint(perBatch), func(b *testing.B) {
			records, starts := make([]stream.Record, maxReadRecords), []uint64(nil)
			for i := range records {
				if records[i].Offset, records[i].Payload = uint64(i), make([]byte, 100); i%perBatch == 0 {
					starts = append(starts, uint64(i))
				}
			}
			for b.Loop() {
				encodeBatches(shardKey{}, 0, records, starts)
			}
		})
	}
}
