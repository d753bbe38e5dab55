package quorum

import (
	"bytes"
	"testing"
)

func TestLargeBodyIsReadExactly(t *testing.T) {
	data := bytes.Repeat([]byte("0123456"), 3<<20)
	for _, size := range []int{0, initialBodyBytes, initialBodyBytes + 1, bodyGrowth*initialBodyBytes + 1} {
		r := bytes.NewReader(data)
		if got, err := readBody(r, size); err != nil || !bytes.Equal(got, data[:size]) || r.Len() != len(data)-size {
			t.Errorf("read a body: got %d bytes of %d consumed and error %v, want the first %d", len(got), len(data)-r.Len(), err, size)
		}
	}
}
