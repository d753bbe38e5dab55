package wire

var _ = register(
	func() Message { return new(ShardBounds) },
	func() Message { return new(ShardBoundsView) },
)

// ShardBounds requests the offsets at which a shard begins and ends. It requires FeatureHiRecordFields.
type ShardBounds struct {
	StreamRef

	Shard uint32 `json:"shard"`
	// Offset is the offset that ShardBoundsView.InGap and Resumable describe.
	Offset    uint64 `json:"offset,omitempty"`
	RequestID uint64 `json:"request_id"`
	// SearchMillis requests the first record whose timestamp is at least this Unix time or, if it is negative, the highest.
	// A timestamp is the producer time, or else the append time. If Offset is not 0, a deposed leader whose committed mark
	// has reached Offset may respond.
	SearchMillis *int64 `json:"search_ms,omitempty"`
}

// MessageType returns "shard_bounds".
func (*ShardBounds) MessageType() string { return "shard_bounds" }

// Target implements ShardRequest.
func (m *ShardBounds) Target() Target {
	t := m.target(m.Shard)
	t.Repeatable = true
	return t
}

// ShardBoundsView is the response to ShardBounds.
type ShardBoundsView struct {
	Oldest uint64 `json:"oldest"`           // first readable offset
	End    uint64 `json:"end"`              // offset after the last event; at least Oldest
	Mark   uint64 `json:"mark"`             // committed mark
	InGap  bool   `json:"in_gap,omitempty"` // whether the request's offset is inside an offset gap
	// Resumable reports that the request's offset is below Oldest, but that no event lay between them.
	Resumable bool   `json:"resumable,omitempty"`
	RequestID uint64 `json:"request_id"`
	// Match is the result for SearchMillis. It is nil if the leader, or a broker or relay on the way, does not support that.
	Match *TimestampMatch `json:"match,omitempty"`
}

// TimestampMatch is the result of a search by timestamp.
type TimestampMatch struct {
	// Pending means that the search is incomplete. Repeating the request continues it.
	Pending bool   `json:"pending,omitempty"`
	Found   bool   `json:"found,omitempty"`
	Offset  uint64 `json:"offset,omitempty"`
	Millis  int64  `json:"timestamp_ms,omitempty"`
}

// MessageType returns "shard_bounds_view".
func (*ShardBoundsView) MessageType() string { return "shard_bounds_view" }
