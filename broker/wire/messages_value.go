package wire

var _ = register(
	func() Message { return new(ValueGet) },
	func() Message { return new(ValueResult) },
)

// ValueGet requests the newest record of a key in a stream. It has no feature bit: an older broker responds with Unsupported.
type ValueGet struct {
	StreamRef

	Key []byte `json:"key"`
	// Shard, if set, limits the search to that shard. Otherwise the leader of the key's shard searches all that can have the key.
	Shard *uint32 `json:"shard,omitempty"`
	// Incarnation is as in GroupRef.
	Incarnation string `json:"incarnation,omitempty"`
	RequestID   uint64 `json:"request_id"`
}

// MessageType returns "value_get".
func (*ValueGet) MessageType() string { return "value_get" }

// Target implements ShardRequest.
func (m *ValueGet) Target() Target {
	t := m.target(0)
	t.Repeatable, t.Incarnation = true, m.Incarnation
	if m.Shard != nil {
		t.Shard = *m.Shard
	} else {
		t.Keyed, t.Key = true, string(m.Key)
	}
	return t
}

func (m *ValueGet) withDefaults() Message {
	c := *m
	c.Key = orEmpty(c.Key)
	return &c
}

// ValueResult is the response to ValueGet. Record is nil if the key has none. It can be a tombstone.
type ValueResult struct {
	Shard     uint32        `json:"shard"`
	Record    *StreamRecord `json:"record,omitempty"`
	RequestID uint64        `json:"request_id"`
}

// MessageType returns "value_result".
func (*ValueResult) MessageType() string { return "value_result" }

func (m *ValueResult) withDefaults() Message {
	if m.Record == nil || m.Record.Payload != nil {
		return m
	}
	c := *m
	c.Record = new(*m.Record)
	c.Record.Payload = []byte{}
	return &c
}
