package faultfs

import (
	"bytes"
	"slices"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestContentsAndClonesMatchSlices(t *testing.T) {
	rng := testkit.Rand(t)
	position := func() int { return max(rng.IntN(7)*pageLen/2+rng.IntN(3)-1, 0) }
	resized := func(b []byte, size int) []byte { return append(b, make([]byte, size)...)[:size] }
	var files [3]contents
	var models [3][]byte
	for step := range 2000 {
		i, from, length := rng.IntN(len(files)), position(), position()
		switch rng.IntN(4) {
		case 0:
			other := rng.IntN(len(files))
			files[i], models[i] = files[other].clone(), slices.Clone(models[other])
		case 1:
			files[i].resize(int64(length))
			models[i] = resized(models[i], length)
		case 2:
			to := min(from+length, len(models[i]))
			files[i].zero(int64(from), int64(to))
			clear(models[i][min(from, to):to])
		default:
			data := bytes.Repeat([]byte{byte(step) | 1}, length)
			files[i].writeAt(data, int64(from))
			models[i] = resized(models[i], max(len(models[i]), from+length))
			copy(models[i][from:], data)
		}
		for i, model := range models {
			off := min(position(), len(model))
			got := make([]byte, len(model)+1)
			if got = got[:files[i].readAt(got, int64(off))]; !bytes.Equal(got, model[off:]) {
				t.Fatalf("step %d: read file %d from %d: got %x, want %x", step, i, off, got, model[off:])
			}
		}
	}
}
