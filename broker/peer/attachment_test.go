package peer

import (
	"bytes"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestGoldenAttachment(t *testing.T) {
	const value, data, golden = "\x00", "a\x00b", "\x00\x00\x00\x0d\x00" + `"\u0000"` + "\x00a\x00b"
	head, attachment, err := marshalBody(&Attached{Value: value, Data: []byte(data)})
	testkit.Must(t, err)
	var frame bytes.Buffer
	testkit.Must(t, writeFrame(&frame, encodeResponse(statusOK, head), attachment))
	if frame.String() != golden {
		t.Errorf("encode: got %q, want %q", &frame, golden)
	}
	r, err := readResponse(&frame, len(golden))
	testkit.Must(t, err)
	var text string
	got := Attached{Value: &text}
	if err := r.decode(&got); err != nil || text != value || string(got.Data) != data {
		t.Errorf("decode: got %q, %q and %v, want %q and %q", text, got.Data, err, value, data)
	}
}
