package wsapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"pgregory.net/rapid"
)

type recorder struct {
	pings    []string
	reserved int
	budget   int
}

func (*recorder) Alive() {}

func (r *recorder) Ping(payload []byte) error {
	r.pings = append(r.pings, string(payload))
	return nil
}

func (r *recorder) Reserve(n int) bool {
	if r.reserved+n > r.budget {
		return false
	}
	r.reserved += n
	return true
}

func masked(op ws.OpCode, fin bool, payload []byte) []byte {
	return ws.MustCompileFrame(ws.MaskFrameWith(ws.NewFrame(op, fin, payload), [4]byte{1, 2, 3, 4}))
}

func TestReadMessageJoinsFragmentsWithinItsLimits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var in, whole []byte
		sizes, op := rapid.SliceOfN(rapid.IntRange(0, 3*freeBytes), 1, 5).Draw(t, "sizes"), ws.OpBinary
		for i, size := range sizes {
			part := bytes.Repeat([]byte("abcdefg"), size)[:size]
			in = append(append(in, masked(ws.OpPing, true, []byte("hi"))...), masked(op, i == len(sizes)-1, part)...)
			whole, op = append(whole, part...), ws.OpContinuation
		}
		limit, on := rapid.IntRange(1, 16*freeBytes).Draw(t, "limit"), &recorder{budget: rapid.IntRange(0, 32*freeBytes).Draw(t, "budget")}
		r := bytes.NewReader(in)
		if m, err := ReadMessage(r, limit, false, on); err != nil || !m.Control {
			t.Fatalf("the first ping returned %+v, %v", m, err)
		}
		m, err := ReadMessage(r, limit, false, on)
		switch {
		case err != nil || m.Control || r.Len() != 0 || m.Size != int64(len(whole)) || strings.Join(on.pings, "") != strings.Repeat("hi", len(sizes)):
			t.Fatalf("size %d, %d unread bytes, pings %q, %v", m.Size, r.Len(), on.pings, err)
		case !bytes.HasPrefix(whole, m.Bytes) || m.Truncated != (len(m.Bytes) < len(whole)):
			t.Fatalf("retained %d of %d bytes, truncated %t", len(m.Bytes), len(whole), m.Truncated)
		case len(m.Bytes) > min(limit, freeBytes+on.reserved) || m.Truncated && len(whole) <= min(limit, on.budget):
			t.Fatalf("retained %d bytes with %d reserved", len(m.Bytes), on.reserved)
		}
	})
}

func FuzzReadMessage(f *testing.F) {
	f.Add(masked(ws.OpText, true, []byte(`{"id":1,"op":"ping"}`)))
	f.Add(append(masked(ws.OpBinary, false, []byte("a")), masked(ws.OpClose, true, nil)...))
	f.Add(compressedFrames(deflated(bytes.Repeat([]byte("a"), 101)), 3))
	f.Add([]byte("\x82\xff\x7f\xff\xff\xff\xff\xff\xff\xffmask"))
	f.Add([]byte("\x82\xff\xff\xff\xff\xff\xff\xff\xff\xffmask"))
	f.Fuzz(func(t *testing.T, in []byte) {
		const limit = 100
		m, err := ReadMessage(bytes.NewReader(in), limit, true, &recorder{})
		if len(m.Bytes) > limit || err != nil && !errors.Is(err, ErrMalformed) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("%d bytes, %v", len(m.Bytes), err)
		}
	})
}

func FuzzParseRequest(f *testing.F) {
	f.Add([]byte(`{"id":1,"op":"POST","path":"/v1","headers":{"a":"b"}}` + "\nbody"))
	f.Add([]byte(`{"id":4294967295,"op":"credit","credit":18446744073709551615}`))
	f.Add([]byte(`{"id":1,"op":"auth"} x`))
	f.Fuzz(func(t *testing.T, in []byte) {
		r, err := ParseRequest(in)
		if err != nil {
			if !errors.Is(err, ErrMalformed) {
				t.Fatal(err)
			}
			return
		}
		line, body, _ := bytes.Cut(in, []byte("\n"))
		if r.ID == 0 || r.Credit > MaxCredit || !json.Valid(line) || !bytes.Equal(r.Body, body) {
			t.Fatalf("accepted %+v", r)
		}
	})
}
