package wire

// ShardSealed reports a shard's seals on the event stream of a subscription that set Subscribe.Seals.
type ShardSealed struct {
	// Epoch is the newest epoch that the shard has sealed. It is reported before any record that follows the seal.
	Epoch uint32 `json:"epoch"`
	// Finished is the newest epoch of which no more records follow, or 0.
	Finished uint32 `json:"finished,omitempty"`
	// Tail is an offset below which no more records follow.
	Tail uint64 `json:"tail,omitempty"`
}

// MessageType returns "shard_sealed".
func (*ShardSealed) MessageType() string { return "shard_sealed" }

// Covers reports whether the subscription has received all records that precede a tail in the history of a stream with
// the given current epoch. A shard that lost its records may never reach that tail.
func (m *ShardSealed) Covers(tail uint64, epoch uint32) bool {
	return m.Tail >= tail || m.Finished != 0 && m.Finished+1 >= epoch
}

var _ = register(func() Message { return new(ShardSealed) })
