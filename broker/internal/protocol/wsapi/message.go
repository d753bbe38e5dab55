package wsapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// Subprotocol is the value of Sec-WebSocket-Protocol.
const Subprotocol = "felix.v1"

// Limits in bytes.
const (
	MaxLine       = 96 << 10 // the JSON line of a client's message
	MaxMessage    = 4 << 20  // a client's message
	MaxData       = 64 << 10 // the body in one Data message
	DefaultCredit = 256 << 10
	MaxCredit     = 1 << 30
	// RoundCredit replaces DefaultCredit once a subscription with latest_per_key is synced, because its values age in the
	// client's buffer.
	RoundCredit = 8 << 10
)

// Type is the first byte of a broker's message.
type Type byte

// The types of a broker's messages.
const (
	Data Type = 1
	End  Type = 2
)

// The operations other than HTTP methods.
const (
	OpAuth   = "auth"
	OpCredit = "credit"
	OpCancel = "cancel"
	OpPing   = "ping"
)

// The features that a broker lists in its response to OpAuth.
const (
	FeatureBatch = "batch" // a publish can have format=batch
	FeatureAfter = "after" // a write can have Request.After
)

// ErrMalformed reports a frame or message that violates the protocol.
var ErrMalformed = errors.New("malformed message")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// Request is a client's message.
type Request struct {
	ID      uint32            `json:"id"`
	Op      string            `json:"op"`
	Tenant  string            `json:"tenant,omitempty"`
	Token   string            `json:"token,omitempty"`
	Path    string            `json:"path,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	Credit  uint64            `json:"credit,omitempty"`
	After   uint32            `json:"after,omitempty"` // the ID of a write that must succeed before this one starts
	Body    []byte            `json:"-"`
}

// ParseRequest parses a client's message. The result's Body refers to message. Errors wrap ErrMalformed.
func ParseRequest(message []byte) (*Request, error) {
	line, body, _ := bytes.Cut(message, []byte("\n"))
	if len(line) > MaxLine {
		return nil, malformed("the JSON line exceeds %d bytes", MaxLine)
	}
	r, decoder := &Request{Body: body}, json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(r); err != nil {
		return nil, malformed("the first line must be a JSON request: %.200v", err)
	}
	if len(bytes.Trim(line[decoder.InputOffset():], " \t\r")) > 0 {
		return nil, malformed("a line feed must separate the JSON object from the body")
	}
	if r.ID == 0 {
		return nil, malformed("id must be at least 1")
	}
	switch r.Op {
	case OpAuth, OpCredit, OpCancel, OpPing:
	case http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete:
		if !strings.HasPrefix(r.Path, "/") {
			return nil, malformed("path must start with /")
		}
	default:
		return nil, malformed("unknown op %.32q", r.Op)
	}
	if r.After != 0 && r.Op != http.MethodPost && r.Op != http.MethodPut && r.Op != http.MethodDelete {
		return nil, malformed("after requires the op POST, PUT or DELETE")
	}
	r.Credit = min(r.Credit, MaxCredit)
	return r, nil
}
