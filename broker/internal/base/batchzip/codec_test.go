package batchzip

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"felix.dev/felix/internal/testkit"
)

func TestSnappyExtensionsAreAcceptedButNotPortable(t *testing.T) {
	want := bytes.Repeat([]byte("a"), 5000)
	for portable, data := range map[bool][]byte{true: s2.EncodeSnappy(nil, want), false: s2.Encode(nil, want)} {
		b := Batch{Codec: Snappy, Data: data}
		got, err := b.Decompress(make([]byte, len(want)))
		if err != nil || !bytes.Equal(got, want) || b.Portable() != portable {
			t.Errorf("decompress %x: got %d bytes, %v and portable %t, want %d bytes and %t", data, len(got), err, b.Portable(), len(want), portable)
		}
	}
}

// librdkafka sends such frames.
func TestZstdFrameWithoutContentSize(t *testing.T) {
	rng := testkit.Rand(t)
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	testkit.Must(t, err)
	for range 30 {
		var want []byte
		for size := 1 + rng.IntN(400_000); len(want) < size; {
			want = fmt.Appendf(want, `{"order":%d,"state":"paid"}`, rng.IntN(100))
		}
		var frame bytes.Buffer
		w.Reset(&frame)
		_, err := w.Write(want)
		testkit.Must(t, errors.Join(err, w.Flush(), w.Close()))
		for _, capacity := range []int{rng.IntN(len(want)), len(want) - 1, len(want), len(want) + 1, len(want) + 16, 2 * len(want)} {
			got, err := Decompress(make([]byte, capacity), Zstd, frame.Bytes())
			if fits := capacity >= len(want); !fits && !errors.Is(err, ErrBufferFull) || fits && (err != nil || !bytes.Equal(got, want)) {
				t.Fatalf("decompress %d bytes into %d: got %d bytes and %v, want all if they fit and otherwise ErrBufferFull", len(want), capacity, len(got), err)
			}
		}
	}
}
