package tcpmux

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/quic-go/quic-go"
)

type frameType uint8

const (
	frameData frameType = iota
	frameOpen
	frameFin
	frameReset
	frameStop
	frameStreamCredit
	frameConnCredit
	frameOpenCredit
	framePing
	framePong
	frameClose
)

const (
	headerLen   = 9
	settingsLen = 40
	// recordBytes is the plaintext size of a full TLS record.
	recordBytes = 16 << 10
	// maxDataBytes limits the payload of a DATA frame. Longer writes are split.
	maxDataBytes   = 128 << 10
	maxReasonBytes = 1 << 10
	// maxCredit limits every setting and flow-control credit, so that arithmetic on them cannot overflow. A peer that
	// exceeds it violates the protocol.
	maxCredit = 1 << 42
)

// header starts every frame. The meaning of id and value depends on the type.
type header struct {
	typ       frameType
	id, value uint32
}

func (h header) append(b []byte) []byte {
	b = append(b, byte(h.typ))
	b = binary.BigEndian.AppendUint32(b, h.id)
	return binary.BigEndian.AppendUint32(b, h.value)
}

func parseHeader(b *[headerLen]byte) header {
	return header{frameType(b[0]), binary.BigEndian.Uint32(b[1:]), binary.BigEndian.Uint32(b[5:])}
}

// The two low bits of a stream ID are its initiator and its kind, as in QUIC.
const (
	clientSide, serverSide = 0, 1
	bidi, uni              = 0, 1
	idStep                 = 4
)

func initiatorOf(id uint32) uint32 { return id & 1 }
func kindOf(id uint32) uint32      { return id >> 1 & 1 }

// settings is the first message in each direction.
type settings struct {
	streamWindow, connWindow int64
	streams                  [2]int64 // maximum number of open streams, indexed by bidi or uni
	heartbeatMillis          int64
}

func (c *Config) settings() settings {
	return settings{c.StreamWindow, c.ConnWindow, [2]int64{c.MaxStreams, c.MaxUniStreams}, c.Heartbeat.Milliseconds()}
}

func (s *settings) fields() []*int64 {
	return []*int64{&s.streamWindow, &s.connWindow, &s.streams[bidi], &s.streams[uni], &s.heartbeatMillis}
}

func (s *settings) heartbeat() time.Duration {
	return time.Duration(s.heartbeatMillis) * time.Millisecond
}

func (s *settings) append(b []byte) []byte {
	for _, field := range s.fields() {
		b = binary.BigEndian.AppendUint64(b, uint64(min(*field, maxCredit)))
	}
	return b
}

func parseSettings(b *[settingsLen]byte) (settings, error) {
	var s settings
	for i, field := range s.fields() {
		v := binary.BigEndian.Uint64(b[8*i:])
		if v > maxCredit {
			return settings{}, protocolViolation("setting %d is out of range: %d", i, v)
		}
		*field = int64(v)
	}
	return s, nil
}

func protocolViolation(format string, args ...any) error {
	return &quic.TransportError{ErrorCode: quic.ProtocolViolation, ErrorMessage: fmt.Sprintf(format, args...)}
}
