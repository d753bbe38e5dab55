package multiplex

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"felix.dev/felix/broker/wire"
)

const (
	version = 1
	// prefixLen is the total size of the version, flags, ID and type length fields.
	prefixLen = 11

	flagProxy  = 1
	flagOrigin = 2

	// These limit the length of a list in a decoded message, because one input byte can make the decoder allocate an
	// element. A longer list is rejected with wire.ErrMalformed.
	maxRequestList  = 16384
	maxResponseList = 1 << 20
)

// ErrTooLarge reports a message that does not fit a frame.
var ErrTooLarge = errors.New("the message exceeds the frame limit of 16 MiB")

var (
	encoder         = must(cbor.EncOptions{OmitEmpty: cbor.OmitEmptyGoValue}.UserBufferEncMode())
	requestDecMode  = must(cbor.DecOptions{MaxArrayElements: maxRequestList, TagsMd: cbor.TagsForbidden}.DecMode())
	responseDecMode = must(cbor.DecOptions{MaxArrayElements: maxResponseList, TagsMd: cbor.TagsForbidden, UTF8: cbor.UTF8DecodeInvalid}.DecMode())
)

func must[T any](mode T, err error) T {
	if err != nil {
		panic("multiplex: invariant: the CBOR options are valid: " + err.Error())
	}
	return mode
}

// Frame is a request, a response or a cancellation.
type Frame struct {
	// ID pairs a response with its request. It is never 0.
	ID uint64
	// Proxy asks a broker that does not lead the shard to forward the request.
	Proxy bool
	// Origin is set on a request that one broker forwards to another. It is nil otherwise.
	Origin *wire.Origin
	// Message is nil for the cancellation of a long poll.
	Message wire.Message
}

// Append appends the encoding of f, including its wire header, to dst. After an error, it returns dst unchanged.
func Append(dst []byte, f *Frame) ([]byte, error) {
	var flags byte
	if f.Proxy {
		flags |= flagProxy
	}
	if f.Origin != nil {
		flags |= flagOrigin
	}
	var typ string
	if f.Message != nil {
		typ = f.Message.MessageType()
	}
	b := append(wire.AppendHeader(dst, 0, 0), version, flags)
	b = binary.BigEndian.AppendUint64(b, f.ID)
	b = append(append(b, byte(len(typ))), typ...)
	var err error
	if f.Origin != nil {
		b, err = appendCBOR(b, f.Origin)
	}
	if f.Message != nil && err == nil {
		var done bool
		if b, done = appendDirectly(b, f.Message); !done {
			b, err = appendCBOR(b, f.Message)
		}
	}
	if err != nil {
		return dst, err
	}
	n := len(b) - len(dst) - wire.HeaderLen
	if n > wire.MaxPayload {
		return dst, ErrTooLarge
	}
	wire.AppendHeader(b[:len(dst)], 0, n)
	return b, nil
}

func appendCBOR(dst []byte, v any) ([]byte, error) {
	buf := bytes.NewBuffer(dst)
	err := encoder.MarshalToBuffer(v, buf)
	return buf.Bytes(), err
}

// IsFrame reports whether a payload is a Frame, as opposed to the JSON error message that ends a request stream.
func IsFrame(payload []byte) bool { return len(payload) >= prefixLen && payload[0] == version }

// Decoder decodes the frames of one request stream, and is not safe for concurrent use. The zero value is ready to use.
type Decoder struct {
	// The names in the last messages are reused, to avoid allocating equal strings.
	lastStream wire.StreamRef
	lastCache  wire.CacheRef
}

// Request decodes a client's frame. A message that is not a wire.ShardRequest becomes a *wire.Unknown. On an error, the
// returned frame still has its ID if the ID could be read.
func (d *Decoder) Request(payload []byte) (Frame, error) { return d.decode(payload, requestDecMode) }

// Response decodes a broker's frame. A message of an unknown type becomes a *wire.Unknown.
func (d *Decoder) Response(payload []byte) (Frame, error) { return d.decode(payload, responseDecMode) }

func (d *Decoder) decode(payload []byte, mode cbor.DecMode) (f Frame, err error) {
	if !IsFrame(payload) {
		return f, fmt.Errorf("%w: not a multiplexed frame", wire.ErrMalformed)
	}
	flags, n, body := payload[1], int(payload[prefixLen-1]), payload[prefixLen:]
	f.ID, f.Proxy = binary.BigEndian.Uint64(payload[2:]), flags&flagProxy != 0
	if f.ID == 0 || flags&^(flagProxy|flagOrigin) != 0 || n > len(body) {
		return f, fmt.Errorf("%w: invalid ID, flags or type length", wire.ErrMalformed)
	}
	if n == 0 {
		return f, nil
	}
	typ, body := body[:n], body[n:]
	if flags&flagOrigin != 0 {
		f.Origin = new(wire.Origin)
		body, err = mode.UnmarshalFirst(body, f.Origin)
	}
	if err == nil {
		f.Message, err = d.decodeMessage(typ, body, mode)
	}
	if err != nil {
		return f, fmt.Errorf("%w: %s: %w", wire.ErrMalformed, typ, err)
	}
	return f, nil
}

func (d *Decoder) decodeMessage(typ, body []byte, mode cbor.DecMode) (wire.Message, error) {
	m := d.decodeDirectly(typ, body)
	decoded := m != nil
	if !decoded {
		m = wire.NewMessage(string(typ))
	}
	switch _, isRequest := m.(wire.ShardRequest); {
	case m == nil, mode == requestDecMode && !isRequest:
		return &wire.Unknown{Type: string(typ)}, nil
	case decoded:
		return m, nil
	}
	return m, mode.Unmarshal(body, m)
}
