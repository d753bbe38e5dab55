package wal

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestUpdateCRCEqualsAFullPass(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	data := make([]byte, 1<<20)
	for i := range data {
		data[i] = byte(random.Uint32())
	}
	for round := range 200 {
		b, seed := data[:random.IntN(len(data)>>(round%16))+1], random.Uint32()
		from := random.IntN(len(b))
		var spans []checkedSpan
		for at := from; len(spans) < round%5; at = spans[len(spans)-1].to {
			s := checkedSpan{from: at + random.IntN(len(b)-at+1)/2, seed: random.Uint32()}
			s.to = s.from + random.IntN(len(b)-s.from+1)
			s.crc = crc32.Update(s.seed, castagnoli, b[s.from:s.to])
			spans = append(spans, s)
		}
		if got, want := updateCRC(seed, b, from, spans), crc32.Update(seed, castagnoli, b[from:]); got != want {
			t.Fatalf("updateCRC of bytes %d to %d with spans %+v: got %#x, want %#x", from, len(b), spans, got, want)
		}
	}
}
