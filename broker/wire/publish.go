package wire

import (
	"encoding/binary"
	"fmt"
	"math"
)

// AckMode is the acknowledgement mode of a publish. Every mode except AckNone produces one response per request.
type AckMode uint8

// Ack modes. AckNone exists in JSON only.
const (
	AckNone       AckMode = 0
	AckPerMessage AckMode = 1
	AckPerBatch   AckMode = 2
)

func (m AckMode) String() string {
	switch m {
	case AckNone:
		return "none"
	case AckPerMessage:
		return "per_message"
	case AckPerBatch:
		return "per_batch"
	}
	return fmt.Sprintf("ack_mode_%d", uint8(m))
}

// MarshalText returns the mode's JSON name.
func (m AckMode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText parses a mode's JSON name.
func (m *AckMode) UnmarshalText(b []byte) error {
	switch string(b) {
	case "none":
		*m = AckNone
	case "per_message":
		*m = AckPerMessage
	case "per_batch":
		*m = AckPerBatch
	default:
		return fmt.Errorf("%w: unknown ack mode %q", ErrMalformed, b)
	}
	return nil
}

// Publish is a binary publish batch. Its byte slices alias the frame's payload. An acked publish receives a response
// even if Records is empty.
type Publish struct {
	Acked     bool
	RequestID uint64
	AckMode   AckMode

	Idempotent           bool // ProducerID and Sequence are present; requires Acked
	ProducerID, Sequence uint64

	Keyed bool // distinguishes an empty key from no key
	Key   []byte

	HasShard bool // Shard selects the shard instead of Key; requires FeatureHiRecordFields
	Shard    uint32

	Tenant, Namespace, Stream []byte
	Records                   Records
}

// DecodePublish decodes the payload of a publish frame. It does not allocate. If an error occurs after the request ID,
// the result still has Acked and RequestID set, so that the caller can send a failed ack.
func DecodePublish(f Flags, payload []byte) (Publish, error) {
	kind, err := f.Kind()
	if err != nil {
		return Publish{}, err
	}
	if kind != KindPublish {
		return Publish{}, flagsErr(f, "not a publish frame")
	}
	var p Publish
	c := cursor{b: payload}
	if f.Has(FlagPublishAcked) {
		p.RequestID = c.u64("request id")
		if c.invalidField != "" {
			return Publish{}, publishErr(c.invalidField)
		}
		p.Acked = true
		p.AckMode = AckMode(c.u8("ack mode"))
		if c.invalidField == "" && p.AckMode != AckPerMessage && p.AckMode != AckPerBatch {
			c.invalidField = "ack mode"
		}
	}
	if f.Has(FlagPublishIdempotent) {
		p.Idempotent = true
		p.ProducerID = c.u64("producer id")
		p.Sequence = c.u64("sequence")
	}
	if f.Has(FlagPublishKeyed) {
		p.Keyed = true
		p.Key = c.bytes16("key")
	}
	if f.Has(FlagPublishShard) {
		p.HasShard, p.Shard = true, c.u32("shard")
	}
	p.Tenant = c.text16("tenant")
	p.Namespace = c.text16("namespace")
	p.Stream = c.text16("stream")
	count := c.u32("count")
	if c.invalidField != "" {
		return failedPublish(p), publishErr(c.invalidField)
	}
	if p.Records, err = ParseRegion(count, c.b, f.Has(FlagPublishMetadata)); err != nil {
		return failedPublish(p), err
	}
	return p, nil
}

func failedPublish(p Publish) Publish {
	return Publish{Acked: p.Acked, RequestID: p.RequestID}
}

func publishErr(field string) error { return malformed("publish", "bad "+field) }

func (p *Publish) flags() Flags {
	f := FlagPublish
	if p.Acked {
		f |= FlagPublishAcked
	}
	if p.Idempotent {
		f |= FlagPublishIdempotent
	}
	if p.Keyed {
		f |= FlagPublishKeyed
	}
	if p.HasShard {
		f |= FlagPublishShard
	}
	if len(p.Records.Meta) > 0 {
		f |= FlagPublishMetadata
	}
	return f
}

func (p *Publish) payloadLen() int {
	n := 6 + len(p.Tenant) + len(p.Namespace) + len(p.Stream) + 4 + p.Records.Size()
	if p.Acked {
		n += 9
	}
	if p.Idempotent {
		n += 16
	}
	if p.Keyed {
		n += 2 + len(p.Key)
	}
	if p.HasShard {
		n += 4
	}
	return n
}

// Check returns an error if p cannot be encoded: a name or key exceeds 65535 bytes, the options conflict, or the frame
// exceeds MaxPayload.
func (p *Publish) Check() error {
	const maxLen = 1<<16 - 1
	switch {
	case len(p.Tenant) > maxLen || len(p.Namespace) > maxLen || len(p.Stream) > maxLen:
		return publishErr("name: longer than 65535 bytes")
	case p.Keyed && len(p.Key) > maxLen:
		return publishErr("key: longer than 65535 bytes")
	case p.Acked && p.AckMode != AckPerMessage && p.AckMode != AckPerBatch:
		return publishErr("ack mode")
	case p.Idempotent && !p.Acked:
		return publishErr("request: idempotent without acked")
	}
	if n := p.payloadLen(); n > MaxPayload {
		return &TooLargeError{Length: uint32(min(uint64(n), math.MaxUint32)), Limit: MaxPayload}
	}
	return nil
}

// AppendPublish appends the whole frame. p must pass Check.
func AppendPublish(dst []byte, p *Publish) []byte {
	dst = AppendHeader(dst, p.flags(), p.payloadLen())
	if p.Acked {
		dst = binary.BigEndian.AppendUint64(dst, p.RequestID)
		dst = append(dst, byte(p.AckMode))
	}
	if p.Idempotent {
		dst = binary.BigEndian.AppendUint64(dst, p.ProducerID)
		dst = binary.BigEndian.AppendUint64(dst, p.Sequence)
	}
	if p.Keyed {
		dst = append16(dst, p.Key)
	}
	if p.HasShard {
		dst = binary.BigEndian.AppendUint32(dst, p.Shard)
	}
	dst = append16(dst, p.Tenant)
	dst = append16(dst, p.Namespace)
	dst = append16(dst, p.Stream)
	dst = binary.BigEndian.AppendUint32(dst, p.Records.Count)
	return p.Records.AppendRegion(dst)
}
