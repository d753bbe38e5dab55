package wire

// Limits of one StreamRecords page, which also cap larger requests. MaxReadBytes counts payloads, keys and headers.
const (
	MaxReadRecords = 10_000
	MaxReadBytes   = 4 << 20
)

var _ = register(
	func() Message { return new(StreamRead) },
	func() Message { return new(StreamRecords) },
	func() Message { return new(OffsetForTime) },
	func() Message { return new(OffsetValue) },
)

// StreamRead requests a page of committed records. If MaxRecords or MaxBytes is zero, the broker's limit applies.
type StreamRead struct {
	StreamRef

	Shard      uint32  `json:"shard"`
	From       uint64  `json:"from"`
	End        *uint64 `json:"end,omitempty"` // offset at which to stop, exclusive
	MaxRecords uint32  `json:"max_records,omitempty"`
	MaxBytes   uint64  `json:"max_bytes,omitempty"`
	RequestID  uint64  `json:"request_id"`
	// KeyFilter selects records by key. A page can then be empty although NextOffset has advanced. Last, if not 0,
	// replaces From with the position of the last Last records that match. Both require FeatureHiKeyFilter.
	KeyFilter KeyFilter `json:"key_filter,omitzero"`
	Last      uint32    `json:"last,omitempty"`
	// Horizon is that of the previous page. It requires FeatureHiHorizon.
	Horizon Horizon `json:"horizon,omitempty"`
}

// MessageType returns "stream_read".
func (*StreamRead) MessageType() string { return "stream_read" }

// Target implements ShardRequest.
func (m *StreamRead) Target() Target {
	t := m.target(m.Shard)
	t.Repeatable = true
	return t
}

// StreamRecord is a record of a page. Keyed, Key and Headers require FeatureHiRecordMetadata.
type StreamRecord struct {
	RecordFields

	Offset          uint64  `json:"offset"`
	Payload         []byte  `json:"payload"`
	Publisher       string  `json:"publisher,omitempty"`
	TimestampMicros uint64  `json:"timestamp_micros"`
	Keyed           bool    `json:"keyed,omitempty"`
	Key             []byte  `json:"key,omitempty"`
	Headers         Headers `json:"headers,omitempty"`
}

// Attributes returns the record's attributes, which share its memory.
func (r *StreamRecord) Attributes() Attributes {
	a := Attributes{TimeMicros: int64(r.TimestampMicros), Publisher: []byte(r.Publisher), Keyed: r.Keyed, Key: r.Key, Headers: r.Headers}
	a.SetFields(r.RecordFields)
	return a
}

// StreamRecords is the response to StreamRead.
type StreamRecords struct {
	Records    []StreamRecord `json:"records"`
	NextOffset uint64         `json:"next_offset"`
	RequestID  uint64         `json:"request_id"`
	Horizon    Horizon        `json:"horizon,omitempty"` // requires FeatureHiHorizon
}

// MessageType returns "stream_records".
func (*StreamRecords) MessageType() string { return "stream_records" }

func (m *StreamRecords) withDefaults() Message {
	c := *m
	c.Records = append([]StreamRecord{}, m.Records...)
	for i := range c.Records {
		c.Records[i].Payload = orEmpty(c.Records[i].Payload)
	}
	return &c
}

// OffsetForTime requests the offset of the first committed record that was appended at or after AtMicros (Unix time).
type OffsetForTime struct {
	StreamRef

	Shard     uint32 `json:"shard"`
	AtMicros  uint64 `json:"at_micros"`
	RequestID uint64 `json:"request_id"`
	WithEnd   bool   `json:"with_end,omitempty"` // requests OffsetValue.End
}

// MessageType returns "offset_for_time".
func (*OffsetForTime) MessageType() string { return "offset_for_time" }

// Target implements ShardRequest.
func (m *OffsetForTime) Target() Target {
	t := m.target(m.Shard)
	t.Repeatable = true
	return t
}

// OffsetValue is the response to OffsetForTime. Offset is nil if there is no such record.
type OffsetValue struct {
	Offset    *uint64 `json:"offset,omitempty"`
	RequestID uint64  `json:"request_id"`
	// End is the offset after the last event at the time of the search. It is 0 unless Offset is nil and the broker
	// supports WithEnd.
	End uint64 `json:"end,omitempty"`
}

// MessageType returns "offset_value".
func (*OffsetValue) MessageType() string { return "offset_value" }
