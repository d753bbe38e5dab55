package wire

// FeatureHiGroupPolicy enables retry policies, ordered groups, and dead letters that store their reason and record.
const FeatureHiGroupPolicy FeaturesHi = 0x0001_0000

// MaxGroupReason is the size in bytes to which the broker truncates the reason of a dead letter.
const MaxGroupReason = 1024

// Reasons for the errors of consumer group requests.
const (
	ReasonGroupNotFound      = "group_not_found"
	ReasonTooManyDeadLetters = "too_many_dead_letters"
	ReasonDeadLetterBytes    = "dead_letter_bytes"
)

var _ = register(
	func() Message { return new(GroupConfigure) },
	func() Message { return new(GroupConfigured) },
	func() Message { return new(GroupDeadLetterRead) },
	func() Message { return new(GroupDeadLetterPage) },
	func() Message { return new(GroupRetryRead) },
	func() Message { return new(GroupRetryPage) },
	func() Message { return new(GroupResolve) },
	func() Message { return new(GroupResolved) },
	func() Message { return new(GroupSync) },
	func() Message { return new(GroupSettings) },
)

// GroupPolicy is a group's retry policy. Durations are in milliseconds, up to 12 hours. A zero field is unset.
type GroupPolicy struct {
	// MaxAttempts is the number of failed attempts after which a record becomes a dead letter. Defaults to 15.
	MaxAttempts uint32 `json:"max_attempts,omitempty"`
	// BackoffMS is the delay after the first failure. It doubles with each further failure. Defaults to 1 s, or to
	// MaxBackoffMS if that is lower.
	BackoffMS uint64 `json:"backoff_ms,omitempty"`
	// MaxBackoffMS limits the delay. Defaults to 1 min, or to BackoffMS if that is higher.
	MaxBackoffMS uint64 `json:"max_backoff_ms,omitempty"`
	// VisibilityMS is the length of a claim, at least 100 ms. Defaults to 30 s.
	VisibilityMS uint64 `json:"visibility_ms,omitempty"`
}

// GroupMode selects how GroupConfigure treats existing and missing groups.
type GroupMode string

// The modes of GroupConfigure.
const (
	GroupCreate GroupMode = "create" // creates a missing group, and leaves an existing group unchanged
	GroupUpdate GroupMode = "update" // changes the fields that are set; fails with ReasonGroupNotFound for a missing group
	GroupApply  GroupMode = "apply"  // creates the group or replaces its settings; unset fields return to their defaults
)

// GroupConfigure creates or updates a group on all shards of a stream. Shard must be 0. The response is GroupConfigured.
type GroupConfigure struct {
	GroupRef
	Mode    GroupMode   `json:"mode"`
	Policy  GroupPolicy `json:"policy,omitzero"`
	Ordered *bool       `json:"ordered,omitempty"`
	// Start is the position of a new group. It defaults to the oldest record. An offset requires a stream with one shard.
	Start     *Start `json:"start,omitempty"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_configure".
func (*GroupConfigure) MessageType() string { return "group_configure" }

// Target implements ShardRequest.
func (m *GroupConfigure) Target() Target { return m.groupTarget(true) }

// GroupConfigured is the response to GroupConfigure. It has the group's settings, with defaults applied.
type GroupConfigured struct {
	Created   bool        `json:"created"`
	Policy    GroupPolicy `json:"policy"`
	Ordered   bool        `json:"ordered,omitempty"`
	RequestID uint64      `json:"request_id"`
}

// MessageType returns "group_configured".
func (*GroupConfigured) MessageType() string { return "group_configured" }

// GroupDeadLetterRead requests the dead letters at or above the offset From. The response is GroupDeadLetterPage.
type GroupDeadLetterRead struct {
	GroupRef
	From uint64 `json:"from,omitempty"`
	// MaxRecords defaults to 100. A page has at most 1,000 dead letters and about 4 MiB.
	MaxRecords uint32 `json:"max_records,omitempty"`
	// OmitRecords leaves GroupDeadLetterEntry.Record nil.
	OmitRecords bool   `json:"omit_records,omitempty"`
	RequestID   uint64 `json:"request_id"`
}

// MessageType returns "group_dead_letter_read".
func (*GroupDeadLetterRead) MessageType() string { return "group_dead_letter_read" }

// Target implements ShardRequest.
func (m *GroupDeadLetterRead) Target() Target { return m.groupTarget(true) }

// GroupDeadLetterEntry describes a dead letter. One that an earlier release created has no reason, attempts or time.
type GroupDeadLetterEntry struct {
	Offset   uint64 `json:"offset"`
	Reason   string `json:"reason,omitempty"`
	Attempts uint32 `json:"attempts,omitempty"`
	// TimeMicros is the Unix time at which the record became a dead letter.
	TimeMicros int64 `json:"time_micros,omitempty"`
	// Stored reports that the group has a copy of the record, which retention and trims do not remove.
	Stored bool `json:"stored,omitempty"`
	// Record has the payload and all metadata. It is nil if the record is not stored and is too large or was removed.
	Record *GroupRecord `json:"record,omitempty"`
	// OversizeBytes is the payload size of a record that is in the log, but too large to be stored or returned.
	OversizeBytes uint64 `json:"oversize_bytes,omitempty"`
}

// GroupDeadLetterPage lists dead letters in offset order. Next is the From of the next page, or nil on the last page.
type GroupDeadLetterPage struct {
	DeadLetters []GroupDeadLetterEntry `json:"dead_letters,omitempty"`
	Next        *uint64                `json:"next,omitempty"`
	RequestID   uint64                 `json:"request_id"`
}

// MessageType returns "group_dead_letter_page".
func (*GroupDeadLetterPage) MessageType() string { return "group_dead_letter_page" }

// GroupRetryRead requests the unfinished records at or above the offset From that have failed or whose claims have
// expired. The response is GroupRetryPage.
type GroupRetryRead struct {
	GroupRef
	From      uint64 `json:"from,omitempty"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_retry_read".
func (*GroupRetryRead) MessageType() string { return "group_retry_read" }

// Target implements ShardRequest.
func (m *GroupRetryRead) Target() Target { return m.groupTarget(true) }

// GroupRetry describes a record that a group is retrying.
type GroupRetry struct {
	Offset uint64 `json:"offset"`
	Key    []byte `json:"key,omitempty"`
	// Failures counts the failed attempts. At MaxAttempts, the record becomes a dead letter.
	Failures    uint32 `json:"failures"`
	MaxAttempts uint32 `json:"max_attempts"`
	// Reason is the start of the last error that a consumer reported.
	Reason  string `json:"reason,omitempty"`
	Claimed bool   `json:"claimed,omitempty"`
	// RetryMicros is the Unix time at which the record's delay ends. It is 0 if the record is claimed or due.
	RetryMicros int64 `json:"retry_micros,omitempty"`
	// Waiting counts the records that an ordered group has read and that wait behind this record.
	Waiting uint32 `json:"waiting,omitempty"`
	// Suspect reports that the record may have crashed a consumer.
	Suspect bool `json:"suspect,omitempty"`
}

// GroupRetryPage lists retries in offset order. Next is the From of the next page, or nil on the last page.
type GroupRetryPage struct {
	Retries   []GroupRetry `json:"retries,omitempty"`
	Next      *uint64      `json:"next,omitempty"`
	RequestID uint64       `json:"request_id"`
}

// MessageType returns "group_retry_page".
func (*GroupRetryPage) MessageType() string { return "group_retry_page" }

// GroupResolveAction is the operation that GroupResolve applies to dead letters.
type GroupResolveAction string

// The actions of GroupResolve.
const (
	GroupResolveRedrive GroupResolveAction = "redrive"
	GroupResolveDiscard GroupResolveAction = "discard"
)

// GroupResolve atomically redrives or discards the listed dead letters of a shard, or all of them. Exactly one of
// Offsets and All must be set. The response is GroupResolved.
type GroupResolve struct {
	GroupRef
	Action    GroupResolveAction `json:"action"`
	Offsets   []uint64           `json:"offsets,omitempty"`
	All       bool               `json:"all,omitempty"`
	RequestID uint64             `json:"request_id"`
}

// MessageType returns "group_resolve".
func (*GroupResolve) MessageType() string { return "group_resolve" }

// Target implements ShardRequest.
func (m *GroupResolve) Target() Target { return m.groupTarget(false) }

// GroupResolved is the response to GroupResolve. Count is the number of dead letters that were redriven or discarded.
type GroupResolved struct {
	Count     uint64 `json:"count"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_resolved".
func (*GroupResolved) MessageType() string { return "group_resolved" }

// GroupSync is sent between the shards of a stream, and requests a group's settings. With Pull, the shard first copies
// the settings from shard 0, and creates the group at Start if it is missing. The response is GroupSettings.
type GroupSync struct {
	GroupRef
	Frontier  bool           `json:"frontier,omitempty"`
	Pull      bool           `json:"pull,omitempty"`
	Start     *Start         `json:"start,omitempty"`
	Check     *GroupKeyCheck `json:"check,omitempty"`
	RequestID uint64         `json:"request_id"`
}

// GroupKeyCheck asks which keys an ordered group has in progress on a shard, before another shard delivers their
// redriven records.
type GroupKeyCheck struct {
	// Shard is the shard that has the redriven records.
	Shard uint32 `json:"shard"`
	// Keys has the hashes of at most MaxGroupBatch keys.
	Keys []uint64 `json:"keys"`
	// Hold makes the keys' records that have not started wait for the redriven ones.
	Hold bool `json:"hold,omitempty"`
}

// MessageType returns "group_sync".
func (*GroupSync) MessageType() string { return "group_sync" }

// Target implements ShardRequest.
func (m *GroupSync) Target() Target { return m.groupTarget(true) }

// GroupSettings is the response to GroupSync.
type GroupSettings struct {
	Exists bool `json:"exists,omitempty"`
	// Revision increases with each change of Policy or Ordered. Policy has no defaults applied.
	Revision uint64      `json:"revision,omitempty"`
	Policy   GroupPolicy `json:"policy,omitzero"`
	Ordered  bool        `json:"ordered,omitempty"`
	// CreatedShards is the stream's shard count when the group was created.
	CreatedShards uint32 `json:"created_shards,omitempty"`
	// Frontier is set if the request asked for it.
	Frontier *GroupFrontier `json:"frontier,omitempty"`
	// Busy has the keys of the request's Check that are in progress.
	Busy      []uint64 `json:"busy,omitempty"`
	RequestID uint64   `json:"request_id"`
}

// MessageType returns "group_settings".
func (*GroupSettings) MessageType() string { return "group_settings" }

// GroupFrontier describes the records that an ordered group has not finished on a shard. The zero value promises nothing.
type GroupFrontier struct {
	// Heads has, by the hash of a key, the rank of the key's first unfinished record, if it is below Unlisted.
	Heads map[uint64]Rank `json:"heads,omitempty"`
	// Unlisted is a lower limit for the ranks of the stored, unfinished records of other keys.
	Unlisted Rank `json:"unlisted,omitempty"`
	// Settled is a lower limit for the ranks of all unfinished records, including future ones.
	Settled Rank `json:"settled,omitempty"`
	// Fenced is the count of the latest addition of shards whose records from within AdoptionGrace the group has read.
	Fenced uint32 `json:"fenced,omitempty"`
}
