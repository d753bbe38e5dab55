package wire

import (
	"encoding/json"
	"fmt"
)

// PublishJSON publishes one record as JSON. There is no response if Ack is AckNone.
type PublishJSON struct {
	TenantID  string  `json:"tenant_id"`
	Namespace string  `json:"namespace"`
	Stream    string  `json:"stream"`
	Payload   []byte  `json:"payload"`
	Key       []byte  `json:"key,omitzero"`    // routing key, or nil if there is none
	Shard     *uint32 `json:"shard,omitempty"` // explicit shard, used instead of Key; requires FeatureHiExplicitShard
	RequestID *uint64 `json:"request_id,omitempty"`
	Ack       AckMode `json:"ack,omitempty"`
}

// MessageType returns "publish".
func (*PublishJSON) MessageType() string { return "publish" }

func (m *PublishJSON) withDefaults() Message {
	c := *m
	c.Payload = orEmpty(c.Payload)
	return &c
}

// PublishBatchJSON publishes a batch of records as JSON.
type PublishBatchJSON struct {
	TenantID  string  `json:"tenant_id"`
	Namespace string  `json:"namespace"`
	Stream    string  `json:"stream"`
	Records   Records `json:"payloads"`
	Key       []byte  `json:"key,omitzero"`    // routing key, or nil if there is none
	Shard     *uint32 `json:"shard,omitempty"` // explicit shard, used instead of Key; requires FeatureHiExplicitShard
	RequestID *uint64 `json:"request_id,omitempty"`
	Ack       AckMode `json:"ack,omitempty"`
}

// MessageType returns "publish_batch".
func (*PublishBatchJSON) MessageType() string { return "publish_batch" }

// PublishOK acknowledges a JSON or idempotent publish.
type PublishOK struct {
	RequestID uint64  `json:"request_id"`
	Offset    *uint64 `json:"offset,omitempty"` // first record's offset; sent if the client offered FlagAckOffset
}

// MessageType returns "publish_ok".
func (*PublishOK) MessageType() string { return "publish_ok" }

// PublishError reports that a JSON or idempotent publish failed.
type PublishError struct {
	RequestID uint64       `json:"request_id"`
	Message   string       `json:"message"`
	Code      string       `json:"code,omitempty"`
	Retry     string       `json:"retry,omitempty"`
	Detail    *ErrorDetail `json:"detail,omitempty"`
}

// MessageType returns "publish_error".
func (*PublishError) MessageType() string { return "publish_error" }

// PinShards sets the shard count and routing that the broker uses to route keys. It applies to later publishes on the
// same QUIC stream. A count of 0 selects the current shard count again. It requires FeatureHiResharding.
type PinShards struct {
	TenantID  string  `json:"tenant_id"`
	Namespace string  `json:"namespace"`
	Stream    string  `json:"stream"`
	Shards    uint32  `json:"shards"`
	Routing   Routing `json:"routing,omitempty"`
	// Exact declares that the keys of a batch all belong to its shard, and that the client rebuilds the batches that are
	// rejected with ReasonShardsSealed. Brokers without epochs ignore it.
	Exact bool `json:"exact,omitempty"`
}

// MessageType returns "pin_shards".
func (*PinShards) MessageType() string { return "pin_shards" }

// PublishWidth declares the shard count and routing that the client used to assign per-shard sequence numbers to its
// subsequent idempotent batches for one stream. It requires FeatureHiPublishWidth.
type PublishWidth PinShards

// MessageType returns "publish_width".
func (*PublishWidth) MessageType() string { return "publish_width" }

// FeatureHiPublisherEpoch enables the PublisherEpoch message. It is an extension to the base protocol.
const FeatureHiPublisherEpoch FeaturesHi = 0x0000_0400

// PublisherEpoch assigns a QUIC stream to a publisher. The broker then rejects further publishes on that publisher's
// streams with a lower epoch. The client chooses PublisherID at random.
type PublisherEpoch struct {
	PublisherID uint64 `json:"publisher_id"`
	Epoch       uint64 `json:"epoch"`
}

// MessageType returns "publisher_epoch".
func (*PublisherEpoch) MessageType() string { return "publisher_epoch" }

// ShardsChanged tells a publisher that the shard count or routing differs from its last PinShards.
type ShardsChanged struct {
	Shards  uint32  `json:"shards"`
	Routing Routing `json:"routing,omitempty"`
}

// MessageType returns "shards_changed".
func (*ShardsChanged) MessageType() string { return "shards_changed" }

// ReasonShardsMismatch is the error reason for a request that assumes more shards, or another routing, than the broker
// knows for the stream.
const ReasonShardsMismatch = "shards_mismatch"

// ReasonShardsSealed is the error reason for a batch with an exact pin that an addition of shards has outdated. The batch
// can no longer be stored with that pin. If it has a sequence number, no earlier attempt was stored either.
const ReasonShardsSealed = "shards_sealed"

// ProducerInit requests a producer ID.
type ProducerInit struct {
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "producer_init".
func (*ProducerInit) MessageType() string { return "producer_init" }

// ProducerInitOK is the response to ProducerInit. The ID consists of 64 random bits.
type ProducerInitOK struct {
	RequestID  uint64 `json:"request_id"`
	ProducerID uint64 `json:"producer_id"`
}

// MessageType returns "producer_init_ok".
func (*ProducerInitOK) MessageType() string { return "producer_init_ok" }

// PublishIdempotent publishes a batch as JSON. The broker detects duplicates by ProducerID and Sequence.
type PublishIdempotent struct {
	TenantID   string  `json:"tenant_id"`
	Namespace  string  `json:"namespace"`
	Stream     string  `json:"stream"`
	Records    Records `json:"payloads"`
	Key        []byte  `json:"key,omitzero"`    // routing key, or nil if there is none
	Shard      *uint32 `json:"shard,omitempty"` // explicit shard, used instead of Key; requires FeatureHiExplicitShard
	RequestID  uint64  `json:"request_id"`
	ProducerID uint64  `json:"producer_id"`
	Sequence   uint64  `json:"sequence"`
}

// MessageType returns "publish_idempotent".
func (*PublishIdempotent) MessageType() string { return "publish_idempotent" }

// PublishRefused rejects an idempotent or conditional publish, because of the producer's state, the shard's offset or a
// leader change.
type PublishRefused struct {
	RequestID uint64        `json:"request_id"`
	Reason    RefusedReason `json:"reason"`
	Message   string        `json:"message"`
}

// MessageType returns "publish_refused".
func (*PublishRefused) MessageType() string { return "publish_refused" }

// RefusedKind is the reason code of a PublishRefused.
type RefusedKind string

// The known values of RefusedKind. A peer may send others.
const (
	RefusedGap       RefusedKind = "sequence_gap"     // an earlier sequence number is missing; see Expected
	RefusedExpired   RefusedKind = "sequence_expired" // the sequence is older than the deduplication window
	RefusedReused    RefusedKind = "sequence_reused"  // same sequence, different records; requires FeatureSequenceReused
	RefusedUnknown   RefusedKind = "unknown_producer"
	RefusedNotLeader RefusedKind = "not_leader" // another broker leads the shard; see NodeID and Addr

	// RefusedOffsetMismatch rejects a conditional write. Expected is the shard's next offset.
	RefusedOffsetMismatch RefusedKind = "offset_mismatch"
)

// RefusedReason is a RefusedKind with its associated data.
type RefusedReason struct {
	Kind     RefusedKind
	Expected uint64 // the next sequence number for RefusedGap, or the next offset for RefusedOffsetMismatch
	NodeID   string // the leader, for RefusedNotLeader
	Addr     string // the leader's client address, or empty if it is unknown
}

type refusedGap struct {
	Expected uint64 `json:"expected"`
}

type refusedOffset struct {
	Tail uint64 `json:"tail"`
}

type refusedNotLeader struct {
	NodeID string `json:"node_id"`
	Addr   string `json:"addr,omitempty"`
}

// MarshalJSON encodes the reason as a string or, if its kind has data, as an object with one key.
func (r RefusedReason) MarshalJSON() ([]byte, error) {
	switch r.Kind {
	case RefusedGap:
		return json.Marshal(map[RefusedKind]refusedGap{r.Kind: {Expected: r.Expected}})
	case RefusedOffsetMismatch:
		return json.Marshal(map[RefusedKind]refusedOffset{r.Kind: {Tail: r.Expected}})
	case RefusedNotLeader:
		return json.Marshal(map[RefusedKind]refusedNotLeader{r.Kind: {NodeID: r.NodeID, Addr: r.Addr}})
	case RefusedExpired, RefusedReused, RefusedUnknown:
	}
	return json.Marshal(string(r.Kind))
}

// UnmarshalJSON decodes both forms. It discards the data of an unknown kind.
func (r *RefusedReason) UnmarshalJSON(b []byte) error {
	kind, data, err := decodeTaggedUnion(b)
	if err != nil {
		return err
	}
	*r = RefusedReason{Kind: RefusedKind(kind)}
	switch r.Kind {
	case RefusedGap:
		var gap refusedGap
		err = json.Unmarshal(data, &gap)
		r.Expected = gap.Expected
	case RefusedOffsetMismatch:
		var offset refusedOffset
		err = json.Unmarshal(data, &offset)
		r.Expected = offset.Tail
	case RefusedNotLeader:
		var nl refusedNotLeader
		err = json.Unmarshal(data, &nl)
		r.NodeID, r.Addr = nl.NodeID, nl.Addr
	case RefusedExpired, RefusedReused, RefusedUnknown:
	}
	return err
}

// decodeTaggedUnion decodes a variant that is encoded as {"name":data}, or as "name", for which data is null.
func decodeTaggedUnion(b []byte) (name string, data []byte, err error) {
	if s, ok := unquote(b); ok {
		return s, []byte("null"), nil
	}
	fields, named := 0, true
	isObject := scanObject(b, func(key, value []byte) {
		fields++
		name, named = unquote(key)
		data = value
	})
	if !isObject || fields != 1 || !named {
		return "", nil, fmt.Errorf("%w: neither a string nor an object with one key", ErrMalformed)
	}
	return name, data, nil
}
