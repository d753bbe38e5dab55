package peer

import (
	"bytes"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestGolden compares the encodings with golden files that must never change. docs/internals/formats/peer.md describes
// them.
func TestGolden(t *testing.T) {
	h := hello{kind: KindRaft, cluster: "c0ffee", from: "felix-0", to: "felix-1", target: "3/0badf00d"}
	opened := helloResponse{node: "felix-1", cluster: "c0ffee"}
	refused := helloResponse{reason: RefusedCluster, node: "felix-1", cluster: "decaf", message: "no"}
	call := request{timeout: 1500 * time.Millisecond, method: "catalog.propose", body: []byte(`{"a":1}`)}
	readCall := func(r io.Reader) (any, error) { return readRequest(r, 100, nil) }
	readOpen := func(r io.Reader) (any, error) { return readHelloResponse(r) }
	readCallResult := func(r io.Reader) (any, error) { return readResponse(r, 100) }

	for _, c := range []struct {
		name    string
		written []byte
		value   any
		read    func(r io.Reader) (any, error)
	}{
		{"hello", h.encode(), h, func(r io.Reader) (any, error) { return readHello(r) }},
		{"answer-open", opened.encode(), opened, readOpen},
		{"answer-refused", refused.encode(), refused, readOpen},
		{"call", call.encode(), call, readCall},
		{"result", encodeResponse(statusOK, []byte(`{"b":2}`)), response{body: []byte(`{"b":2}`)}, readCallResult},
		{
			"failure", encodeError(&Error{Code: "not_leader", Message: "ask c", Retry: true}),
			response{failed: true, body: []byte(`{"code":"not_leader","message":"ask c","retry":true}`)},
			readCallResult,
		},
	} {
		golden, err := os.ReadFile(filepath.Join("testdata", c.name+"-v1.bin"))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(c.written, golden) {
			t.Errorf("%s: written\n %q, want\n %q", c.name, c.written, golden)
		}
		got, err := c.read(bytes.NewReader(golden))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if diff := cmp.Diff(got, c.value, cmp.AllowUnexported(hello{}, helloResponse{}, request{}, response{})); diff != "" {
			t.Errorf("%s (-got +want)\n%s", c.name, diff)
		}
		for n := range len(golden) {
			if _, err := c.read(bytes.NewReader(golden[:n])); err == nil {
				t.Errorf("%s: %d of %d bytes are taken for all", c.name, n, len(golden))
			}
		}
	}
}

func TestFrames(t *testing.T) {
	long := request{timeout: math.MaxInt64, method: "m", body: []byte("{}")}
	if r, err := readRequest(bytes.NewReader(long.encode()), 10, nil); err != nil || r.timeout < 49*24*time.Hour {
		t.Errorf("got %v, %v", r.timeout, err)
	}
	late := request{timeout: -1, method: "m", body: []byte("{}")}
	if r, err := readRequest(bytes.NewReader(late.encode()), 10, nil); err != nil || r.timeout != time.Millisecond {
		t.Errorf("got %v, %v: no time left is not any time", r.timeout, err)
	}
	for name, text := range map[string]string{
		"no room for a header": "\x00\x00\x00\x04\x00\x00\x00\x00",
		"method beyond":        "\x00\x00\x00\x05\x00\x00\x00\x00\x01",
	} {
		if _, err := readRequest(bytes.NewReader([]byte(text)), 10, nil); !errors.Is(err, ErrProtocol) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if _, err := readRequest(bytes.NewReader(long.encode()), 1, nil); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a body of 2 bytes where 1 may be: %v", err)
	}
	for name, text := range map[string]string{"empty": "\x00\x00\x00\x00", "status": "\x00\x00\x00\x01\x02"} {
		if _, err := readResponse(bytes.NewReader([]byte(text)), 10); !errors.Is(err, ErrProtocol) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	bad := response{failed: true, body: []byte("x")}
	if err := bad.decode(nil); !errors.Is(err, ErrProtocol) || !errors.Is(err, ErrUnanswered) {
		t.Errorf("got %v", err)
	}

	// Memory is allocated for the bytes received, not for the announced length.
	announced := append([]byte{0x03, 0xff, 0xff, 0xff}, 'x')
	if r, err := readFrame(bytes.NewReader(announced), maxFrame, nil); !errors.Is(err, io.ErrUnexpectedEOF) || cap(r) > 4096 {
		t.Errorf("got %d bytes, %v", cap(r), err)
	}
	asked := 0
	refuse := func(n int) error { asked = n; return io.ErrClosedPipe }
	if _, err := readFrame(bytes.NewReader(announced), maxFrame, refuse); !errors.Is(err, io.ErrClosedPipe) || asked != 0x03ffffff {
		t.Errorf("asked for %d bytes, got %v", asked, err)
	}
}
