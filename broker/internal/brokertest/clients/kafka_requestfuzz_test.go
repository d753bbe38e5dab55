package clients

import (
	"encoding/binary"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// FuzzRequest sends one request to a broker, which must respond or disconnect, and then still serve other clients.
func FuzzRequest(f *testing.F) {
	staticJoin := new(groupMember).joinRequest("t")
	staticJoin.InstanceID = new("pod")
	for _, req := range []kmsg.Request{
		produceRequest("t", one("a", sequenced(0, 0))), produceRequest("t", one("a", compressed(codecs[3]))), fetchRequest("t", 0, 0),
		&kmsg.MetadataRequest{Version: 12},
		&kmsg.DescribeClusterRequest{Version: 2, EndpointType: 1},
		&kmsg.DescribeLogDirsRequest{Version: 4},
		&kmsg.ListPartitionReassignmentsRequest{},
		&kmsg.ElectLeadersRequest{Version: 2},
		&kmsg.ElectLeadersRequest{Version: 2, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{-1, 0, 1}}}},
		&kmsg.ListOffsetsRequest{Version: 6, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}}},
		&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 1, ReplicationFactor: 1}}},
		&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"u"}},
		&kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: 2, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: new("100")}}},
		}},
		&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: 2, ResourceName: "t"}}},
		&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "billing"},
		new(groupMember).joinRequest("t"), staticJoin,
		&kmsg.SyncGroupRequest{Version: 5, Group: "billing", MemberID: "m", GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: "m"}}},
		&kmsg.HeartbeatRequest{Version: 4, Group: "billing", MemberID: "m", InstanceID: new("pod")},
		&kmsg.LeaveGroupRequest{Version: 4, Group: "billing", Members: []kmsg.LeaveGroupRequestMember{{InstanceID: new("pod")}}},
		&kmsg.OffsetCommitRequest{Version: 8, Group: "billing", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1, Metadata: new("note")}}},
		}},
		&kmsg.OffsetFetchRequest{Version: 7, Group: "billing"},
		&kmsg.OffsetFetchRequest{Version: 7, Group: "billing", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}},
		&kmsg.OffsetDeleteRequest{Group: "billing", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}}},
		&kmsg.ListGroupsRequest{Version: 4, StatesFilter: []string{"Empty"}},
		&kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"billing"}},
		&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorKeys: []string{"billing", "audit"}},
		&kmsg.OffsetFetchRequest{Version: 9, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "billing"}, {Group: "audit"}}},
		new(groupMember).staticJoin(9, "pod", "t"),
		&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"billing"}},
	} {
		f.Add(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)[4:])
	}
	f.Fuzz(func(t *testing.T, request []byte) {
		testkit.Simulate(t, func(t *testing.T) {
			b := &kafkaFixture{t: t, Cluster: simcluster.New(t, 1)}
			b.AddStandalone("n1", withKafka).Start()
			b.createStream("t", 1)
			c := b.login("n1", b.Token)
			c.produce("t", one("first"), nil)
			wantCode(t, (&groupMember{rawConn: c, generation: -1}).commit("t", 0, 0, ""), nil)
			frames := append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)
			frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 2)...) // acks=0 has no response
			if _, err := c.Write(frames); err == nil {
				if _, err := c.readFrame(); os.IsTimeout(err) {
					t.Fatal("the broker neither responded nor disconnected")
				}
			}
			b.login("n1", b.Token).metadata("t")
		})
	})
}
