package peer

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"
)

const (
	// maxFrame is the maximum value of Config.MaxCallBytes.
	maxFrame       = 64 << 20
	maxMethodBytes = 255

	statusOK     = 0
	statusFailed = 1
)

// request is a decoded RPC request. The layout is in docs/internals/formats/peer.md.
type request struct {
	timeout  time.Duration // the time until the caller's deadline
	method   string
	body     []byte
	reserved int64 // bytes acquired from Transport.largeCallBudget

	attachment []byte // follows body in an outgoing request
}

func (r *request) encode() []byte {
	ms := min(max(r.timeout.Milliseconds(), 1), math.MaxUint32)
	b := make([]byte, 0, 4+4+1+len(r.method)+len(r.body))
	b = binary.BigEndian.AppendUint32(b, uint32(4+1+len(r.method)+len(r.body)))
	b = binary.BigEndian.AppendUint32(b, uint32(ms))
	b = append(b, byte(len(r.method)))
	b = append(b, r.method...)
	return append(b, r.body...)
}

// readRequest reads a request and rejects a body above the limit. Before allocating memory, it passes the frame's size
// to the admit callback, which can block or reject the request.
func readRequest(r io.Reader, limit int, admit func(n int) error) (request, error) {
	frame, err := readFrame(r, 4+1+maxMethodBytes+limit, admit)
	if err != nil {
		return request{}, err
	}
	if len(frame) < 5 || len(frame) < 5+int(frame[4]) {
		return request{}, fmt.Errorf("%w: truncated call", ErrProtocol)
	}
	method, body := frame[5:5+int(frame[4])], frame[5+int(frame[4]):]
	if len(body) > limit {
		return request{}, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(body), limit)
	}
	timeout := time.Duration(binary.BigEndian.Uint32(frame)) * time.Millisecond
	return request{timeout: timeout, method: string(method), body: body}, nil
}

func encodeResponse(status byte, body []byte) []byte {
	b := make([]byte, 0, 4+1+len(body))
	b = binary.BigEndian.AppendUint32(b, uint32(1+len(body)))
	b = append(b, status)
	return append(b, body...)
}

// response is the response to a call. Its body is the handler's result or an Error, as JSON.
type response struct {
	failed bool
	body   []byte
}

func readResponse(r io.Reader, limit int) (response, error) {
	frame, err := readFrame(r, 1+limit, nil)
	if err != nil {
		return response{}, err
	}
	if len(frame) < 1 || frame[0] > statusFailed {
		return response{}, fmt.Errorf("%w: call response has no status", ErrProtocol)
	}
	return response{failed: frame[0] == statusFailed, body: frame[1:]}, nil
}

// decode unmarshals the body into resp, or returns the error that the response contains.
func (r *response) decode(resp any) error {
	if r.failed {
		var failure Error
		if err := json.Unmarshal(r.body, &failure); err != nil {
			return fmt.Errorf("%w: %w: decode error response: %w", ErrUnanswered, ErrProtocol, err)
		}
		return &failure
	}
	if resp == nil {
		return nil
	}
	text := r.body
	if a, ok := resp.(*Attached); ok {
		resp = a.Value
		text, a.Data = splitBody(text)
	}
	if err := json.Unmarshal(text, resp); err != nil {
		return fmt.Errorf("%w: decode response: %w", ErrUnanswered, err)
	}
	return nil
}

// readFrame reads a length-prefixed frame. It trusts the length only after smallCallBytes have arrived.
func readFrame(r io.Reader, limit int, admit func(n int) error) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(length[:])
	if int64(n) > int64(limit) {
		return nil, fmt.Errorf("%w: frame of %d bytes exceeds the limit of %d", ErrTooLarge, n, limit)
	}
	if admit != nil {
		if err := admit(int(n)); err != nil {
			return nil, err
		}
	}
	frame := make([]byte, min(n, smallCallBytes))
	_, err := io.ReadFull(r, frame)
	if head := frame; err == nil && n > smallCallBytes {
		frame = make([]byte, n)
		_, err = io.ReadFull(r, frame[copy(frame, head):])
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil, io.ErrUnexpectedEOF
	case err != nil:
		return nil, err
	}
	return frame, nil
}
