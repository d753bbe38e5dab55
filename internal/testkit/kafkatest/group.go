package kafkatest

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Member is a member of a consumer group. Without an ID, it commits as a consumer that assigns its own partitions.
type Member struct {
	*Client

	Group, ID  string
	generation int32
}

// Join joins the group and returns the member's share of a topic's partitions. The timeout applies to the session and
// to rebalances.
func (m *Member) Join(ctx context.Context, topic string, partitions int, timeout time.Duration) (assigned []Partition, _ error) {
	subscription, millis := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}, int32(timeout.Milliseconds())
	joined, err := Call[*kmsg.JoinGroupResponse](ctx, m.Client, &kmsg.JoinGroupRequest{
		Version: 7, Group: m.Group, MemberID: m.ID, SessionTimeoutMillis: millis, RebalanceTimeoutMillis: millis,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "roundrobin", Metadata: subscription.AppendTo(nil)}},
	})
	switch {
	case err != nil:
		return nil, err
	case joined.ErrorCode == kerr.MemberIDRequired.Code && m.ID == "":
		m.ID = joined.MemberID
		return m.Join(ctx, topic, partitions, timeout)
	case joined.ErrorCode != 0:
		return nil, m.result(joined.ErrorCode)
	}
	m.ID, m.generation = joined.MemberID, joined.Generation
	sync := &kmsg.SyncGroupRequest{Version: 4, Group: m.Group, MemberID: m.ID, Generation: m.generation}
	for i, other := range joined.Members { // only the group's leader receives the members
		var indexes []byte // the coordinator does not parse assignments
		for index := i; index < partitions; index += len(joined.Members) {
			indexes = append(indexes, byte(index))
		}
		sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: indexes})
	}
	synced, err := Call[*kmsg.SyncGroupResponse](ctx, m.Client, sync)
	if err != nil {
		return nil, err
	}
	for _, index := range synced.MemberAssignment {
		assigned = append(assigned, Partition{topic, int32(index)})
	}
	return assigned, m.result(synced.ErrorCode)
}

// result returns the error for a code. It clears an ID that the coordinator does not know.
func (m *Member) result(code int16) error {
	if code == kerr.UnknownMemberID.Code {
		m.ID = ""
	}
	return kerr.ErrorForCode(code)
}

// Heartbeat extends the member's session.
func (m *Member) Heartbeat(ctx context.Context) error {
	response, err := Call[*kmsg.HeartbeatResponse](ctx, m.Client, &kmsg.HeartbeatRequest{Version: 4, Group: m.Group, MemberID: m.ID, Generation: m.generation})
	if err != nil {
		return err
	}
	return m.result(response.ErrorCode)
}

// Commit stores the group's offset for a partition.
func (m *Member) Commit(ctx context.Context, p Partition, offset int64) error {
	req := &kmsg.OffsetCommitRequest{Version: 8, Group: m.Group, MemberID: m.ID, Generation: m.generation, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: p.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.Index, Offset: offset}}},
	}}
	if m.ID == "" {
		req.Generation = -1
	}
	response, err := Call[*kmsg.OffsetCommitResponse](ctx, m.Client, req)
	if err != nil {
		return err
	}
	return m.result(response.Topics[0].Partitions[0].ErrorCode)
}

// Committed returns the group's offset for a partition, or -1 if there is none.
func (m *Member) Committed(ctx context.Context, p Partition) (int64, error) {
	response, err := Call[*kmsg.OffsetFetchResponse](ctx, m.Client, &kmsg.OffsetFetchRequest{
		Version: 7, Group: m.Group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: p.Topic, Partitions: []int32{p.Index}}},
	})
	if err != nil {
		return 0, err
	}
	return response.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(response.ErrorCode)
}
