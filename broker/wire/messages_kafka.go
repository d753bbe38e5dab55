package wire

import "time"

// Brokers and relays use these messages to forward the requests of Kafka clients. They have no feature bit: an
// older broker responds with Unsupported.
var _ = register(
	func() Message { return new(KafkaGroup) },
	func() Message { return new(KafkaGroupResult) },
	func() Message { return new(KafkaOffsetCommit) },
	func() Message { return new(KafkaOffsetFetch) },
	func() Message { return new(KafkaOffsetDelete) },
	func() Message { return new(KafkaOffsetSweep) },
	func() Message { return new(KafkaOffsets) },
	func() Message { return new(KafkaTopicList) },
	func() Message { return new(KafkaTopics) },
)

// KafkaOp is the operation of a KafkaGroup request.
type KafkaOp string

// The operations of a KafkaGroup request.
const (
	KafkaJoin      KafkaOp = "join"
	KafkaSync      KafkaOp = "sync"
	KafkaHeartbeat KafkaOp = "heartbeat"
	KafkaLeave     KafkaOp = "leave"
	KafkaCommit    KafkaOp = "commit" // checks that the member may commit offsets, and returns a KafkaFence
	KafkaDescribe  KafkaOp = "describe"
	KafkaList      KafkaOp = "list" // lists the namespace's groups, or only Group if it is set
	KafkaDelete    KafkaOp = "delete"
)

// KafkaAnyStream stands for the streams of a member that subscribes to none, such as a Kafka Connect worker. Only a
// permission that covers the whole namespace matches it.
const KafkaAnyStream = "*"

// KafkaGroup is a request to the coordinator of Kafka groups. The response is KafkaGroupResult.
type KafkaGroup struct {
	TenantID  string  `json:"tenant_id"`
	Namespace string  `json:"namespace"`
	Group     string  `json:"group"`
	Op        KafkaOp `json:"op"`
	// Member is the sender. Its ID is empty in a first join.
	Member     KafkaMember `json:"member,omitzero"`
	Generation int32       `json:"generation,omitempty"`
	// Granted lists streams on which the sender must have the group's permission, in addition to Member.Streams.
	Granted      []string `json:"granted,omitempty"`
	ProtocolType string   `json:"protocol_type,omitempty"`
	// Protocol and Assignments belong to a sync. Each assignment is named by a member ID.
	Protocol    string      `json:"protocol,omitempty"`
	Assignments []KafkaBlob `json:"assignments,omitempty"`
	// The remaining fields belong to a join. With RequireID, a new dynamic member first receives its ID.
	Protocols   []KafkaBlob `json:"protocols,omitempty"`
	SessionMS   int32       `json:"session_ms,omitempty"`
	RebalanceMS int32       `json:"rebalance_ms,omitempty"`
	RequireID   bool        `json:"require_id,omitempty"`
}

// MessageType returns "kafka_group".
func (*KafkaGroup) MessageType() string { return "kafka_group" }

// KafkaWait is how long the coordinator holds a join or sync before it responds with KafkaGroupResult.Pending.
const KafkaWait = 10 * time.Second

// Target implements ShardRequest. It names no stream, because the coordinator serves the request.
func (m *KafkaGroup) Target() Target {
	// Repeating a first join would add a second member, unless the join only requests an ID.
	t := Target{Tenant: m.TenantID, Namespace: m.Namespace, Group: m.Group, Repeatable: m.Op != KafkaJoin || m.Member.ID != "" || m.RequireID}
	if m.Op == KafkaJoin || m.Op == KafkaSync {
		t.Wait = KafkaWait
	}
	return t
}

// KafkaBlob is a named value that the coordinator does not interpret.
type KafkaBlob struct {
	Name string `json:"name"`
	Data []byte `json:"data,omitempty"`
}

// KafkaMember is a member of a Kafka group.
type KafkaMember struct {
	ID string `json:"id"`
	// Instance is the group.instance.id of a static member.
	Instance string `json:"instance,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Host     string `json:"host,omitempty"`
	// Streams is the member's subscription.
	Streams    []string `json:"streams,omitempty"`
	Metadata   []byte   `json:"metadata,omitempty"`
	Assignment []byte   `json:"assignment,omitempty"`
}

// KafkaGroupInfo describes a Kafka group.
type KafkaGroupInfo struct {
	Group string `json:"group"`
	// State is Empty, PreparingRebalance, CompletingRebalance, Stable or Dead.
	State        string `json:"state,omitempty"`
	ProtocolType string `json:"protocol_type,omitempty"`
	Protocol     string `json:"protocol,omitempty"`
	Generation   int32  `json:"generation,omitempty"`
	Leader       string `json:"leader,omitempty"`
	// Streams lists the streams that members subscribe to. In a list, it includes those with committed offsets.
	Streams []string      `json:"streams,omitempty"`
	Members []KafkaMember `json:"members,omitempty"`
}

// KafkaFence orders the offset commits of different coordinators and generations.
type KafkaFence struct {
	Term uint64 `json:"term,omitempty"`
	// Epoch increases with each generation of a group, even if the group is emptied and created again.
	Epoch uint64 `json:"epoch,omitempty"`
}

// KafkaGroupResult is the response to KafkaGroup.
type KafkaGroupResult struct {
	// Code is a Kafka error code, or 0.
	Code int16 `json:"code,omitempty"`
	// Pending asks the sender to repeat a join or sync with MemberID.
	Pending bool `json:"pending,omitempty"`
	// Need asks the sender to repeat the request with these streams in Granted.
	Need       []string         `json:"need,omitempty"`
	MemberID   string           `json:"member_id,omitempty"`
	Info       KafkaGroupInfo   `json:"info,omitzero"`
	Assignment []byte           `json:"assignment,omitempty"`
	Fence      KafkaFence       `json:"fence,omitzero"`
	Groups     []KafkaGroupInfo `json:"groups,omitempty"`
	// Unread lists the shards, by stream, that the list of one group could not read.
	Unread map[string][]uint32 `json:"unread,omitempty"`
	// Partial is set if a list could not read every shard, even if the sender may not see them in Unread.
	Partial bool `json:"partial,omitempty"`
}

// MessageType returns "kafka_group_result".
func (*KafkaGroupResult) MessageType() string { return "kafka_group_result" }

// Reasons for the errors of KafkaOffsetCommit.
const (
	ReasonKafkaFenced        = "kafka_commit_fenced"
	ReasonTooManyKafkaGroups = "too_many_kafka_groups"
)

// KafkaOffsetCommit stores a Kafka group's offset on one shard. The response is an empty KafkaOffsets.
type KafkaOffsetCommit struct {
	GroupRef
	Offset   int64      `json:"offset"`
	Metadata []byte     `json:"metadata,omitempty"`
	Fence    KafkaFence `json:"fence,omitzero"`
	// Simple is set if the client is not a member of the group. It is ignored before format version 8.
	Simple bool `json:"simple,omitempty"`
	// RetentionMS extends the life of the offset if it exceeds the default. It is ignored before format version 8.
	RetentionMS int64 `json:"retention_ms,omitempty"`
}

// MessageType returns "kafka_offset_commit".
func (*KafkaOffsetCommit) MessageType() string { return "kafka_offset_commit" }

// Target implements ShardRequest.
func (m *KafkaOffsetCommit) Target() Target { return m.groupTarget(true) }

// KafkaOffsetFetch reads a Kafka group's offset on one shard. The response is KafkaOffsets with at most one entry.
type KafkaOffsetFetch struct{ GroupRef }

// MessageType returns "kafka_offset_fetch".
func (*KafkaOffsetFetch) MessageType() string { return "kafka_offset_fetch" }

// Target implements ShardRequest.
func (m *KafkaOffsetFetch) Target() Target { return m.groupTarget(true) }

// KafkaOffsetDelete deletes a Kafka group's offset on one shard. The response is an empty KafkaOffsets.
type KafkaOffsetDelete struct{ GroupRef }

// MessageType returns "kafka_offset_delete".
func (*KafkaOffsetDelete) MessageType() string { return "kafka_offset_delete" }

// Target implements ShardRequest.
func (m *KafkaOffsetDelete) Target() Target { return m.groupTarget(true) }

// KafkaOffsetSweep maintains the offsets of all Kafka groups on one shard. The response is KafkaOffsets with the groups
// that remain, without their metadata.
type KafkaOffsetSweep struct {
	StreamRef
	Shard uint32 `json:"shard"`
	// With Expire, the shard marks the offsets of the Active groups as used, and deletes those that are unused.
	Expire bool     `json:"expire,omitempty"`
	Active []string `json:"active,omitempty"`
}

// MessageType returns "kafka_offset_sweep".
func (*KafkaOffsetSweep) MessageType() string { return "kafka_offset_sweep" }

// Target implements ShardRequest.
func (m *KafkaOffsetSweep) Target() Target {
	t := m.target(m.Shard)
	t.Repeatable = true
	return t
}

// KafkaOffset is a Kafka group's committed offset on one shard.
type KafkaOffset struct {
	Group    string `json:"group"`
	Offset   int64  `json:"offset"`
	Metadata []byte `json:"metadata,omitempty"`
	// Simple is set if all of the group's commits on the shard had KafkaOffsetCommit.Simple.
	Simple bool `json:"simple,omitempty"`
}

// KafkaOffsets is the response to the requests for Kafka offsets.
type KafkaOffsets struct {
	Offsets []KafkaOffset `json:"offsets,omitempty"`
}

// MessageType returns "kafka_offsets".
func (*KafkaOffsets) MessageType() string { return "kafka_offsets" }

// KafkaTopicList lists the streams of a namespace that the sender may read, publish to or manage. The response is KafkaTopics.
type KafkaTopicList struct {
	TenantID  string `json:"tenant_id"`
	Namespace string `json:"namespace"`
}

// MessageType returns "kafka_topic_list".
func (*KafkaTopicList) MessageType() string { return "kafka_topic_list" }

// Target implements ShardRequest. It names no stream, because any broker serves the request.
func (m *KafkaTopicList) Target() Target {
	return Target{Tenant: m.TenantID, Namespace: m.Namespace, Repeatable: true}
}

// KafkaTopic is a stream in KafkaTopics.
type KafkaTopic struct {
	Name   string `json:"name"`
	Shards uint32 `json:"shards"`
	// GroupIncarnation is as in StreamDetails. It is empty if it is unknown.
	GroupIncarnation string `json:"group_incarnation,omitempty"`
}

// KafkaTopics is the response to KafkaTopicList, ordered by name.
type KafkaTopics struct {
	Topics []KafkaTopic `json:"topics,omitempty"`
}

// MessageType returns "kafka_topics".
func (*KafkaTopics) MessageType() string { return "kafka_topics" }
