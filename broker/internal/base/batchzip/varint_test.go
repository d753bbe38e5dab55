package batchzip

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
)

func TestReadVarintMatchesKbin(t *testing.T) {
	for prefix := range 1 << 16 {
		input := []byte{byte(prefix), byte(prefix >> 8), 1}
		for size := range len(input) + 1 {
			r, reference := kbin.Reader{Src: input[:size]}, kbin.Reader{Src: input[:size]}
			if got, want := readVarint(&r), reference.Varint(); got != want || len(r.Src) != len(reference.Src) || r.Ok() != reference.Ok() {
				t.Fatalf("read %x: got %d and reader %v, want %d and reader %v", input[:size], got, r, want, reference)
			}
		}
	}
}
