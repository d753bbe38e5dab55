package wire

// FeatureHiCommitIf enables CommitIf, and Records.Meta in a multiplexed PublishIf. It is an extension to the base
// protocol.
const FeatureHiCommitIf FeaturesHi = 0x0000_4000

var _ = register(
	func() Message { return new(CommitIf) },
	func() Message { return new(CommitConflict) },
	func() Message { return new(Commit) },
	func() Message { return new(CommitOK) },
	func() Message { return new(StateGet) },
	func() Message { return new(StateValue) },
	func() Message { return new(PublishIf) },
	func() Message { return new(TrimBefore) },
	func() Message { return new(TrimOK) },
)

// keyedTarget routes by the shard argument if that is not nil, and otherwise by the key. A nil key selects shard 0.
func (r StreamRef) keyedTarget(key []byte, shard *uint32) Target {
	if shard != nil {
		return r.target(*shard)
	}
	t := r.target(0)
	t.Keyed, t.Key = key != nil, string(key)
	return t
}

// Values of StateChange.Op.
const (
	StatePut    = "put"
	StateDelete = "delete"
)

// StateChange sets or deletes one key of a shard's state.
type StateChange struct {
	Op    string `json:"op"`
	Key   string `json:"key"`
	Value []byte `json:"value,omitzero"`
}

// Commit appends an event and changes the shard's state atomically. It requires FeatureAtomicCommit.
type Commit struct {
	StreamRef

	EntityKey      []byte        `json:"entity_key"`
	Event          []byte        `json:"event"`
	Changes        []StateChange `json:"changes,omitempty"`
	ExpectedOffset *uint64       `json:"expected_offset,omitempty"`
	Shard          *uint32       `json:"shard,omitempty"`
	RequestID      uint64        `json:"request_id"`
}

// MessageType returns "commit".
func (*Commit) MessageType() string { return "commit" }

// Target implements ShardRequest.
func (m *Commit) Target() Target { return m.keyedTarget(orEmpty(m.EntityKey), m.Shard) }

func (m *Commit) withDefaults() Message {
	c := *m
	c.EntityKey, c.Event = orEmpty(c.EntityKey), orEmpty(c.Event)
	return &c
}

// StateCondition requires a key of a shard's state to have a version, or to be absent. Exactly one of Version and
// Absent must be set.
type StateCondition struct {
	Key     string  `json:"key"`
	Version *uint64 `json:"version,omitempty"`
	Absent  bool    `json:"absent,omitempty"`
}

// CommitIf is a Commit with conditions, a record key or headers. It has its own message type, because an earlier
// broker or relay would ignore additional fields of Commit. It requires FeatureHiCommitIf.
type CommitIf struct {
	Commit

	Conditions []StateCondition `json:"conditions,omitempty"`
	// Key, if it is not nil, is stored with the event instead of EntityKey.
	Key     []byte  `json:"key,omitzero"`
	Headers Headers `json:"headers,omitempty"`
}

// MessageType returns "commit_if".
func (*CommitIf) MessageType() string { return "commit_if" }

func (m *CommitIf) withDefaults() Message {
	c := *m
	c.EntityKey, c.Event = orEmpty(c.EntityKey), orEmpty(c.Event)
	return &c
}

// CommitConflict is the response to a CommitIf whose condition on Key did not hold. Nothing was written.
type CommitConflict struct {
	RequestID uint64 `json:"request_id"`
	Key       string `json:"key"`
	// Version is the key's current version, or nil if the key is absent.
	Version *uint64 `json:"version,omitempty"`
}

// MessageType returns "commit_conflict".
func (*CommitConflict) MessageType() string { return "commit_conflict" }

// CommitOK is the response to Commit and CommitIf. Offset is the offset of the event.
type CommitOK struct {
	RequestID uint64 `json:"request_id"`
	Offset    uint64 `json:"offset"`
}

// MessageType returns "commit_ok".
func (*CommitOK) MessageType() string { return "commit_ok" }

// StateGet reads one key of a shard's state. It requires FeatureAtomicCommit.
type StateGet struct {
	StreamRef

	EntityKey []byte  `json:"entity_key"`
	Key       string  `json:"key"`
	Shard     *uint32 `json:"shard,omitempty"`
	RequestID uint64  `json:"request_id"`
}

// MessageType returns "state_get".
func (*StateGet) MessageType() string { return "state_get" }

// Target implements ShardRequest.
func (m *StateGet) Target() Target {
	t := m.keyedTarget(orEmpty(m.EntityKey), m.Shard)
	t.Repeatable = true
	return t
}

func (m *StateGet) withDefaults() Message {
	c := *m
	c.EntityKey = orEmpty(c.EntityKey)
	return &c
}

// StateValue is the response to StateGet.
type StateValue struct {
	RequestID uint64 `json:"request_id"`
	// Value is nil if the key is absent.
	Value []byte `json:"value" wire:"nullable"`
	// Version is the offset of the commit that wrote Value, and AsOf is the offset of the shard's newest commit.
	Version *uint64 `json:"version,omitempty"`
	AsOf    *uint64 `json:"as_of,omitempty"`
}

// MessageType returns "state_value".
func (*StateValue) MessageType() string { return "state_value" }

// PublishIf appends records only if the shard's next offset is ExpectedOffset. It requires FeaturePublishConditional.
type PublishIf struct {
	StreamRef

	Records        Records `json:"payloads"`
	Key            []byte  `json:"key,omitzero"`
	Shard          *uint32 `json:"shard,omitempty"`
	ExpectedOffset uint64  `json:"expected_offset"`
	RequestID      uint64  `json:"request_id"`
}

// MessageType returns "publish_if".
func (*PublishIf) MessageType() string { return "publish_if" }

// Target implements ShardRequest.
func (m *PublishIf) Target() Target { return m.keyedTarget(m.Key, m.Shard) }

// TrimBefore removes a shard's records below the offset Before, provided that the shard's next offset is
// ExpectedOffset. It requires FeatureHiHeadTrim.
type TrimBefore struct {
	StreamRef

	Shard          uint32 `json:"shard"`
	Before         uint64 `json:"before"`
	ExpectedOffset uint64 `json:"expected_offset"`
	// ObeyPolicy rejects the trim of a compacted stream whose Kafka cleanup policy is only "compact". It is an extension.
	ObeyPolicy bool `json:"obey_policy,omitempty"`
	// Unconditional makes the broker ignore ExpectedOffset. It is an extension to the base protocol.
	Unconditional bool   `json:"unconditional,omitempty"`
	Headers       []byte `json:"headers,omitzero"`
	RequestID     uint64 `json:"request_id"`
}

// MessageType returns "trim_before".
func (*TrimBefore) MessageType() string { return "trim_before" }

// Target implements ShardRequest.
func (m *TrimBefore) Target() Target { return m.target(m.Shard) }

// TrimOK is the response to TrimBefore. Oldest is the shard's first readable offset after the trim.
type TrimOK struct {
	RequestID uint64 `json:"request_id"`
	// Offset is the offset that the trim occupies, or nil if there was nothing to trim.
	Offset *uint64 `json:"offset,omitempty"`
	Oldest uint64  `json:"oldest"`
}

// MessageType returns "trim_ok".
func (*TrimOK) MessageType() string { return "trim_ok" }
