package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"felix.dev/felix/internal/base/codec"
)

// A hello and its response start with the magic string and a version. See docs/internals/formats/peer.md.
const (
	magic        = "FELIXPER"
	helloVersion = 1

	helloHeaderLen = 14
	// maxHelloBytes limits the bytes after the header. It leaves space for fields that later versions may add.
	maxHelloBytes = 4096
)

// hello is the first message from the dialing side.
type hello struct {
	kind    Kind
	cluster string
	from    string
	to      string // ID of the expected remote node; empty if any node is acceptable
	target  string
}

// helloResponse accepts or rejects a hello.
type helloResponse struct {
	reason  Reason // the reason for the rejection; 0 if the connection is accepted
	node    string
	cluster string
	message string
}

func (h *hello) encode() []byte {
	return encodeHandshake(byte(h.kind), h.cluster, h.from, h.to, h.target)
}

func (a *helloResponse) encode() []byte {
	return encodeHandshake(byte(a.reason), a.node, a.cluster, a.message)
}

func readHello(r io.Reader) (hello, error) {
	kind, f, err := readHandshake(r)
	if err != nil {
		return hello{}, err
	}
	h := hello{kind: Kind(kind), cluster: f.next(maxNameBytes), from: f.next(maxNameBytes), to: f.next(maxNameBytes), target: f.next(maxTargetBytes)}
	if f.Failed || h.from == "" {
		return hello{}, fmt.Errorf("%w: a hello field is truncated or too long", ErrProtocol)
	}
	return h, nil
}

func readHelloResponse(r io.Reader) (helloResponse, error) {
	reason, f, err := readHandshake(r)
	_, otherVersion := errors.AsType[versionError](err)
	switch {
	case otherVersion && reason != 0:
		// The reason has the same position and meaning in every version.
		return helloResponse{reason: Reason(reason), message: err.Error()}, nil
	case err != nil:
		return helloResponse{}, err
	}
	a := helloResponse{reason: Reason(reason), node: f.next(maxNameBytes), cluster: f.next(maxNameBytes), message: f.next(maxHelloBytes)}
	if f.Failed {
		return helloResponse{}, fmt.Errorf("%w: a hello response field is truncated or too long", ErrProtocol)
	}
	return a, nil
}

// encodeHandshake encodes the layout that a hello and its response share.
func encodeHandshake(code byte, fields ...string) []byte {
	size := 0
	for _, f := range fields {
		size += 2 + len(f)
	}
	b := append(make([]byte, 0, helloHeaderLen+size), magic...)
	b = binary.BigEndian.AppendUint16(b, helloVersion)
	b = append(b, code, 0)
	b = binary.BigEndian.AppendUint16(b, uint16(size))
	for _, f := range fields {
		b = binary.BigEndian.AppendUint16(b, uint16(len(f)))
		b = append(b, f...)
	}
	return b
}

// versionError reports a handshake message with an unsupported version.
type versionError uint16

func (e versionError) Error() string {
	return fmt.Sprintf("protocol version %d; this broker supports %d", uint16(e), helloVersion)
}

func (e versionError) Is(target error) bool { return target == ErrProtocol }

// readHandshake reads a hello or its response. code is the hello's Kind or the response's Reason, and is valid even if
// err is a versionError.
func readHandshake(r io.Reader) (code byte, f fieldReader, err error) {
	var header [helloHeaderLen]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, fieldReader{}, err
	}
	if string(header[:len(magic)]) != magic {
		return 0, fieldReader{}, fmt.Errorf("%w: unexpected prefix %q", ErrProtocol, header[:len(magic)])
	}
	size := int(binary.BigEndian.Uint16(header[12:]))
	if size > maxHelloBytes {
		return 0, fieldReader{}, fmt.Errorf("%w: invalid handshake length of %d bytes", ErrProtocol, size)
	}
	rest := make([]byte, size)
	if _, err := io.ReadFull(r, rest); err != nil {
		return 0, fieldReader{}, err
	}
	if v := binary.BigEndian.Uint16(header[8:]); v != helloVersion {
		return header[10], fieldReader{}, versionError(v)
	}
	return header[10], fieldReader{codec.Decoder{Rest: rest}}, nil
}

// fieldReader decodes the strings of a handshake message. Trailing fields, which later versions may add, are ignored.
type fieldReader struct{ codec.Decoder }

func (f *fieldReader) next(limit int) string {
	n := f.Fixed16()
	if int(n) > limit {
		f.Fail()
	}
	return string(f.Bytes(uint64(n)))
}
