package wire

import "time"

// FeatureHiGroupBatch enables GroupSettle and the other consumer group extensions to the base protocol.
const FeatureHiGroupBatch FeaturesHi = 0x0200_0000

// FeatureHiGroupRuns lets a poll of an ordered group claim several records of a key. See GroupPoll.MaxRun.
const FeatureHiGroupRuns FeaturesHi = 0x0008_0000

// MaxGroupBatch limits the total number of records in one GroupSettle. The broker rejects a larger request.
const MaxGroupBatch = 10_000

var _ = register(
	func() Message { return new(GroupPoll) },
	func() Message { return new(GroupAck) },
	func() Message { return new(GroupNack) },
	func() Message { return new(GroupExtend) },
	func() Message { return new(GroupSettle) },
	func() Message { return new(GroupDeadLetter) },
	func() Message { return new(GroupDiscard) },
	func() Message { return new(GroupRedrive) },
	func() Message { return new(GroupDeadLetters) },
	func() Message { return new(GroupSeek) },
	func() Message { return new(GroupDescribe) },
	func() Message { return new(GroupDelete) },
	func() Message { return new(GroupRecords) },
	func() Message { return new(GroupExtended) },
	func() Message { return new(GroupSettled) },
	func() Message { return new(GroupDeadLetterList) },
	func() Message { return new(GroupPosition) },
	func() Message { return new(GroupInfo) },
	func() Message { return new(GroupDeleted) },
)

// GroupRef names a consumer group on one shard.
type GroupRef struct {
	StreamRef
	Shard uint32 `json:"shard"`
	Group string `json:"group"`
	// Incarnation, if set, is the value of GroupRecords.Incarnation from an earlier poll. The request fails with
	// CodeNotFound if the stream has been recreated since that poll.
	Incarnation string `json:"incarnation,omitempty"`
}

func (r *GroupRef) groupTarget(repeatable bool) Target {
	t := r.target(r.Shard)
	t.Group, t.Incarnation, t.Repeatable = r.Group, r.Incarnation, repeatable
	return t
}

// GroupAction is the operation that a GroupRange applies to claimed records.
type GroupAction string

// The actions of a GroupRange.
const (
	GroupActionAck     GroupAction = "ack"
	GroupActionNack    GroupAction = "nack"
	GroupActionExtend  GroupAction = "extend"
	GroupActionRelease GroupAction = "release" // like a nack, but does not count as a delivery attempt

	// These actions require FeatureHiGroupPolicy.
	GroupActionRetry  GroupAction = "retry"   // a failed attempt; redelivered after Millis, or else the group's backoff
	GroupActionGiveUp GroupAction = "give_up" // makes the record a dead letter now
	GroupActionStart  GroupAction = "start"   // a handler starts the record alone, so an expiry of its claim counts
)

// GroupRange applies an action to Count consecutive offsets.
type GroupRange struct {
	Action   GroupAction `json:"action"`
	Offset   uint64      `json:"offset"`
	Count    uint32      `json:"count"`
	Attempts uint32      `json:"attempts,omitempty"`
	// Millis is the redelivery delay for a nack, or the new claim duration for an extend, in milliseconds.
	Millis uint64 `json:"ms,omitempty"`
	// Reason is the handler's error for a retry or give_up. The broker truncates it to MaxGroupReason bytes.
	Reason string `json:"reason,omitempty"`
	// Deadline, if set, restricts a release to the claim with this deadline, which makes the release safe to repeat.
	// Attempts is not enough, because the claim after a release has the same number.
	Deadline uint64 `json:"deadline,omitempty"`
}

// GroupRecord is a claimed record. Payload must not be nil.
type GroupRecord struct {
	RecordFields

	Offset          uint64 `json:"offset"`
	Payload         []byte `json:"payload"`
	Attempts        uint32 `json:"attempts,omitempty"`
	SkippedBefore   uint64 `json:"skipped_before,omitempty"`
	Publisher       string `json:"publisher,omitempty"`
	TimestampMicros int64  `json:"timestamp_micros,omitempty"`
	// Keyed, Key and Headers are sent if GroupPoll.Metadata is set.
	Keyed   bool    `json:"keyed,omitempty"`
	Key     []byte  `json:"key,omitempty"`
	Headers Headers `json:"headers,omitempty"`
}

// GroupPoll claims records: it reserves them for this consumer until they are settled or the visibility timeout ends.
// The response is GroupRecords.
type GroupPoll struct {
	GroupRef
	MaxRecords   uint32  `json:"max_records"`
	WaitMS       uint64  `json:"wait_ms,omitempty"`
	Consumer     *string `json:"consumer,omitempty"`
	Reclaim      bool    `json:"reclaim,omitempty"`
	VisibilityMS uint64  `json:"visibility_ms,omitempty"`
	// MaxAttempts, Metadata and Packed require FeatureHiGroupBatch.
	MaxAttempts uint32 `json:"max_attempts,omitempty"`
	Metadata    bool   `json:"metadata,omitempty"`
	Packed      bool   `json:"packed,omitempty"`
	RequestID   uint64 `json:"request_id"`
	// Prefetch declares that claimed records may wait for a handler, and that the client sends GroupActionStart for
	// each of GroupRecords.Suspects. It requires FeatureHiGroupPolicy.
	Prefetch bool `json:"prefetch,omitempty"`
	// MaxRun is the number of consecutive records of one key that an ordered group may return; see GroupRecords.Runs.
	// Defaults to 1. It requires FeatureHiGroupRuns, and cannot be combined with Consumer.
	MaxRun uint32 `json:"max_run,omitempty"`
}

// MessageType returns "group_poll".
func (*GroupPoll) MessageType() string { return "group_poll" }

// Target implements ShardRequest.
func (m *GroupPoll) Target() Target {
	t := m.groupTarget(true) // a poll is safe to repeat, because claims in a lost response expire
	t.Wait = time.Duration(min(m.WaitMS, uint64(MaxWait.Milliseconds()))) * time.Millisecond
	return t
}

// GroupAck acknowledges a claimed record. The response is CacheOK.
type GroupAck struct {
	GroupRef
	Offset    uint64 `json:"offset"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_ack".
func (*GroupAck) MessageType() string { return "group_ack" }

// Target implements ShardRequest.
func (m *GroupAck) Target() Target { return m.groupTarget(true) }

// GroupNack returns a record for redelivery. The response is CacheOK.
type GroupNack struct {
	GroupRef
	Offset    uint64 `json:"offset"`
	DelayMS   uint64 `json:"delay_ms,omitempty"`
	Attempts  uint32 `json:"attempts,omitempty"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_nack".
func (*GroupNack) MessageType() string { return "group_nack" }

// Target implements ShardRequest.
func (m *GroupNack) Target() Target { return m.groupTarget(false) }

// GroupExtend renews a claim. The response is GroupExtended.
type GroupExtend struct {
	GroupRef
	Offset    uint64 `json:"offset"`
	Attempts  uint32 `json:"attempts"`
	ExtendMS  uint64 `json:"extend_ms"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_extend".
func (*GroupExtend) MessageType() string { return "group_extend" }

// Target implements ShardRequest.
func (m *GroupExtend) Target() Target { return m.groupTarget(true) }

// GroupSettle acks, nacks, extends or releases many claims. It requires FeatureHiGroupBatch. See GroupSettled.
type GroupSettle struct {
	GroupRef
	Ranges    []GroupRange `json:"ranges,omitempty"`
	RequestID uint64       `json:"request_id"`
}

// MessageType returns "group_settle".
func (*GroupSettle) MessageType() string { return "group_settle" }

// Target implements ShardRequest.
func (m *GroupSettle) Target() Target { return m.groupTarget(true) }

// GroupDeadLetter moves a record to the group's dead letters. The response is CacheOK.
type GroupDeadLetter struct {
	GroupRef
	Offset    uint64 `json:"offset"`
	RequestID uint64 `json:"request_id"`
	// Reason is stored with the dead letter, truncated to MaxGroupReason bytes. It requires FeatureHiGroupPolicy.
	Reason string `json:"reason,omitempty"`
}

// MessageType returns "group_dead_letter".
func (*GroupDeadLetter) MessageType() string { return "group_dead_letter" }

// Target implements ShardRequest.
func (m *GroupDeadLetter) Target() Target { return m.groupTarget(false) }

// GroupDiscard removes a dead letter. The response is CacheOK.
type GroupDiscard struct {
	GroupRef
	Offset    uint64 `json:"offset"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_discard".
func (*GroupDiscard) MessageType() string { return "group_discard" }

// Target implements ShardRequest.
func (m *GroupDiscard) Target() Target { return m.groupTarget(false) }

// GroupRedrive returns a dead letter for redelivery. The response is CacheOK.
type GroupRedrive struct {
	GroupRef
	Offset    uint64 `json:"offset"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_redrive".
func (*GroupRedrive) MessageType() string { return "group_redrive" }

// Target implements ShardRequest.
func (m *GroupRedrive) Target() Target { return m.groupTarget(false) }

// GroupDeadLetters lists dead letters. The response is GroupDeadLetterList.
type GroupDeadLetters struct {
	GroupRef
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_dead_letters".
func (*GroupDeadLetters) MessageType() string { return "group_dead_letters" }

// Target implements ShardRequest.
func (m *GroupDeadLetters) Target() Target { return m.groupTarget(true) }

// GroupSeek sets a group's cursor. With IfNew, it leaves an existing group unchanged. The response is GroupPosition.
type GroupSeek struct {
	GroupRef
	Start     Start  `json:"start"`
	IfNew     bool   `json:"if_new,omitempty"`
	RequestID uint64 `json:"request_id"`
	// MustExist makes the request fail with ReasonGroupNotFound instead of creating the group. It requires
	// FeatureHiGroupPolicy.
	MustExist bool `json:"must_exist,omitempty"`
}

// MessageType returns "group_seek".
func (*GroupSeek) MessageType() string { return "group_seek" }

// Target implements ShardRequest.
func (m *GroupSeek) Target() Target { return m.groupTarget(m.IfNew) }

// GroupDescribe requests a group's progress. The response is GroupInfo.
type GroupDescribe struct {
	GroupRef
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_describe".
func (*GroupDescribe) MessageType() string { return "group_describe" }

// Target implements ShardRequest.
func (m *GroupDescribe) Target() Target { return m.groupTarget(true) }

// GroupDelete deletes a group. The response is GroupDeleted.
type GroupDelete struct {
	GroupRef
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_delete".
func (*GroupDelete) MessageType() string { return "group_delete" }

// Target implements ShardRequest.
func (m *GroupDelete) Target() Target { return m.groupTarget(false) }

// GroupRecords is the response to GroupPoll. It lists the claimed records in offset order.
type GroupRecords struct {
	Records   []GroupRecord `json:"records"`
	Packed    []byte        `json:"packed,omitempty"` // sent instead of Records if GroupPoll has Packed but not Metadata
	RequestID uint64        `json:"request_id"`
	// Incarnation distinguishes the stream from earlier streams with the same name. It requires FeatureHiGroupBatch.
	Incarnation string `json:"incarnation,omitempty"`

	// The remaining fields require FeatureHiGroupPolicy.

	// Policy is the group's policy, with defaults applied. It is nil if the shard's broker does not apply policies.
	Policy  *GroupPolicy `json:"policy,omitempty"`
	Ordered bool         `json:"ordered,omitempty"`
	// Suspects lists the offsets of the records that may have crashed a consumer, in ascending order.
	Suspects []uint64 `json:"suspects,omitempty"`
	// LastAttempts lists the offsets of the records that become dead letters if this attempt fails, in ascending order.
	LastAttempts []uint64 `json:"last_attempts,omitempty"`
	// Lost counts the records that were removed before the group finished them, and that no earlier poll reported.
	Lost uint64 `json:"lost,omitempty"`
	// Deadline is the end of the records' claims in an ordered group, in Unix milliseconds. See GroupRange.Deadline.
	Deadline uint64 `json:"deadline,omitempty"`
	// Runs lists the ascending offsets of each key that has several records in the response. The consumer must process
	// and settle a run in order, and stop at the first record that it does not acknowledge.
	Runs [][]uint64 `json:"runs,omitempty"`
}

// MessageType returns "group_records".
func (*GroupRecords) MessageType() string { return "group_records" }

func (m *GroupRecords) withDefaults() Message {
	if m.Records == nil {
		c := *m
		c.Records = []GroupRecord{}
		return &c
	}
	return m
}

// GroupExtended is the response to GroupExtend. VisibleMS is the granted claim duration in milliseconds.
type GroupExtended struct {
	VisibleMS uint64 `json:"visible_ms"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_extended".
func (*GroupExtended) MessageType() string { return "group_extended" }

// GroupSettled is the response to GroupSettle. Stale lists the offsets that were skipped because their claims had
// ended.
type GroupSettled struct {
	Stale     []uint64 `json:"stale,omitempty"`
	RequestID uint64   `json:"request_id"`
	// Deferred lists the offsets of give_up actions that exceeded a limit on dead letters. Those records are retried
	// after the group's maximum backoff. DeferredReason names the limit.
	Deferred       []uint64 `json:"deferred,omitempty"`
	DeferredReason string   `json:"deferred_reason,omitempty"`
	// Deadline is the new end of the last claim that the request extended in an ordered group. See GroupRange.Deadline.
	Deadline uint64 `json:"deadline,omitempty"`
}

// MessageType returns "group_settled".
func (*GroupSettled) MessageType() string { return "group_settled" }

// GroupDeadLetterList lists the offsets of a group's dead letters in ascending order.
type GroupDeadLetterList struct {
	Offsets   []uint64 `json:"offsets"`
	RequestID uint64   `json:"request_id"`
}

// MessageType returns "group_dead_letter_list".
func (*GroupDeadLetterList) MessageType() string { return "group_dead_letter_list" }

func (m *GroupDeadLetterList) withDefaults() Message {
	if m.Offsets == nil {
		return &GroupDeadLetterList{RequestID: m.RequestID, Offsets: []uint64{}}
	}
	return m
}

// GroupPosition reports the cursor after a GroupSeek.
type GroupPosition struct {
	Offset    uint64 `json:"offset"`
	Moved     bool   `json:"moved"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_position".
func (*GroupPosition) MessageType() string { return "group_position" }

// GroupInfo reports a group's progress. Committed is nil if the group does not exist. Owed counts the records that are
// available for redelivery.
type GroupInfo struct {
	Committed   *uint64 `json:"committed,omitempty"`
	Tail        uint64  `json:"tail"`
	InFlight    uint64  `json:"in_flight"`
	Owed        uint64  `json:"owed"`
	DeadLetters uint64  `json:"dead_letters"`
	// Lag is the number of records that the group has not finished. It requires FeatureHiGroupBatch.
	Lag       uint64 `json:"lag,omitempty"`
	RequestID uint64 `json:"request_id"`

	// The remaining fields require FeatureHiGroupPolicy.

	// Policy is the group's policy, with defaults applied. It is also set on an added shard that the group has not
	// polled yet, where Committed is nil. It is nil if the group does not exist or the broker does not apply policies.
	Policy  *GroupPolicy `json:"policy,omitempty"`
	Ordered bool         `json:"ordered,omitempty"`
	// Lost counts all records that retention, compaction or a trim removed before the group finished them.
	Lost uint64 `json:"lost,omitempty"`
	// Waiting counts the records of an ordered group that were read and wait for an earlier record of their key.
	Waiting uint64 `json:"waiting,omitempty"`
	// Held reports that an ordered group delays records of this shard until earlier records are finished.
	Held bool `json:"held,omitempty"`
	// AddingShards reports that the shard is held because an addition of shards is in progress or was interrupted.
	AddingShards bool `json:"adding_shards,omitempty"`
	// DeadLetterBytes is the size of the records that the group stores for dead letters and redriven records.
	DeadLetterBytes uint64 `json:"dead_letter_bytes,omitempty"`
	// DeferredReason is why an unfinished record could not become a dead letter on the last attempt to create one.
	DeferredReason string `json:"deferred_reason,omitempty"`
	// Suspects counts the unfinished records that may have crashed a consumer.
	Suspects uint64 `json:"suspects,omitempty"`
	// BlockedReason is the limit that keeps the group from reading the shard's unread records, or empty if none does.
	BlockedReason string `json:"blocked_reason,omitempty"`
}

// The values of GroupInfo.BlockedReason, besides ReasonMemoryFull.
const (
	ReasonTooManyUnacknowledged = "too_many_unacknowledged" // consumers have not settled their claims
	ReasonRetryBytes            = "retry_bytes"             // the records that wait for a retry fill their memory
	ReasonOrderedBacklog        = "ordered_backlog"         // too many records of an ordered group wait for their key or a retry
)

// MessageType returns "group_info".
func (*GroupInfo) MessageType() string { return "group_info" }

// GroupDeleted reports whether the deleted group existed.
type GroupDeleted struct {
	Existed   bool   `json:"existed"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "group_deleted".
func (*GroupDeleted) MessageType() string { return "group_deleted" }
