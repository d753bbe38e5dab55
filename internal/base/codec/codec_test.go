package codec

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"testing"
)

func FuzzDecoder(f *testing.F) {
	f.Add(uint64(0), []byte{})
	f.Add(uint64(300), []byte("\x05abc"))
	f.Add(uint64(math.MaxUint64), AppendUvarints(nil, math.MaxUint64))
	f.Fuzz(func(t *testing.T, v uint64, field []byte) {
		whole := binary.BigEndian.AppendUint64(AppendField(AppendUvarints(nil, v), field), v)
		padded := append(bytes.Clone(whole), 0)
		for n := range len(padded) + 1 {
			d := Decoder{Rest: padded[:n]}
			first, got, last := d.Uvarint(), d.Field(), d.Fixed64()
			switch err := d.End(io.EOF); {
			case (err == nil) != (n == len(whole)):
				t.Fatalf("decode %d of %d bytes: got %v, want success only for all", n, len(whole), err)
			case d.Failed && last != 0:
				t.Fatalf("read after a failure: got %d, want 0", last)
			case err == nil && ([2]uint64{first, last} != [2]uint64{v, v} || !bytes.Equal(got, field)):
				t.Fatalf("decode: got %d, %x, %d; want %d, %x, %[4]d", first, got, last, v, field)
			}
		}
		d := Decoder{Rest: whole}
		if d.Uvarint32(); d.Failed != (v > math.MaxUint32) {
			t.Errorf("read %d as 32 bits: got failure %t, want %t", v, d.Failed, !d.Failed)
		}
		if got, rest, _ := CutField(field); !bytes.HasSuffix(field, append(got, rest...)) {
			t.Errorf("CutField(%x): got %x and %x, want a suffix of the input", field, got, rest)
		}
	})
}
