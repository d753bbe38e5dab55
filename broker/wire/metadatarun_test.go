package wire

import (
	"bytes"
	"reflect"
	"testing"
)

// keyedRuns returns a run for each producer time.
func keyedRuns(keyBytes int, times ...int64) Metadata {
	var b MetadataBuilder
	for _, millis := range times {
		b.Add(&Attributes{Keyed: true, Key: bytes.Repeat([]byte{1}, keyBytes), HasProducerTime: true, ProducerTime: millis})
	}
	return b.Metadata()
}

func FuzzRunFastPath(f *testing.F) {
	for _, keyBytes := range []int{0, 5, 127, 128} {
		m := keyedRuns(keyBytes, 0, 0, 63, 0, 64, 0, 1<<60, 1<<60+1)
		relative := m[len(keyedRuns(keyBytes, 0)):]
		full := Metadata{}.Append(1, Attributes{
			TimeMicros: 1, Publisher: []byte("p"), Null: true, HasProducerTime: true,
			Headers: Headers{}.Append("h", nil), NullHeaders: 1, Private: []byte("x"), ID: []byte("i"),
		})
		for _, seed := range [][]byte{m, m[:len(m)-1], relative, append(full, relative...)} {
			f.Add(seed)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		type result struct {
			c      runCursor
			a      Attributes
			count  uint32
			fields byte
		}
		got := result{c: Metadata(data).runs()}
		for want, more := got, true; more; {
			more = want.c.more() // also compare one read after the end or an error
			got.count, got.fields = got.c.readRun(&got.a)
			want.count, want.fields = want.c.readAnyRun(&want.a)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("read a run of %x: got %+v, want %+v", data, got, want)
			}
		}
	})
}

func BenchmarkKeyedRuns(b *testing.B) {
	m := keyedRuns(8, make([]int64, 1000)...)
	for b.Loop() {
		m.CountKeyed()
	}
}
