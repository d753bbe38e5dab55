package clients

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func TestStaticLeaderAssignsPartitionsAddedWhileItWasDown(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.AddRelay("r1", f.Members(), withKafka).Start()
		var partitions []int32
		restart := func(node string, version int16) string {
			m := f.groupMember(node, f.Token)
			r := m.join(m.staticJoin(version, "pod", "orders"))
			all := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "orders", Partitions: partitions}}}
			wantCode(t, call[*kmsg.SyncGroupResponse](m.rawConn, &kmsg.SyncGroupRequest{
				Version: 5, Group: "billing", MemberID: m.id, Generation: m.generation,
				GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: all.AppendTo(nil)}},
			}).ErrorCode, nil)
			return fmt.Sprintf("generation %d, assigns %t", r.Generation, r.LeaderID == m.id && !r.SkipAssignment)
		}
		restart("n1", 9)
		equal(t, "restart without the topic", restart("n1", 9), "generation 1, assigns false")
		for i, node := range []string{"n1", "n2", "r1", "r1"} {
			if partitions = append(partitions, int32(i)); i == 0 {
				f.createStream("orders", 1)
			} else {
				grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "orders", Count: int32(i + 1)}}}
				wantCode(t, call[*kmsg.CreatePartitionsResponse](f.login("n1", f.Token), grow).Topics[0].ErrorCode, nil)
			}
			time.Sleep(2 * time.Second)
			version := []int16{9, 5}[i%2]
			equal(t, node+": restart after the addition", restart(node, version), fmt.Sprintf("generation %d, assigns true", i+2))
			equal(t, node+": next restart", restart(node, version), fmt.Sprintf("generation %d, assigns false", i+2))
		}
		remove := &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"orders"}, TimeoutMillis: 10_000}
		wantCode(t, call[*kmsg.DeleteTopicsResponse](f.login("n1", f.Token), remove).Topics[0].ErrorCode, nil)
		f.createStream("orders", 2)
		equal(t, "restart after a recreation with fewer partitions", restart("n1", 9), "generation 6, assigns true")
	})
}

func (m *groupMember) stateAndType() string {
	g := m.describe()
	return g.State + "/" + g.ProtocolType
}

func TestGroupWithoutOffsetsOutlivesItsLastMember(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		m := f.groupMember("n1", f.Token)
		m.joinAlone("orders")
		m.leave()
		equal(t, "after the leave", m.stateAndType(), "Empty/consumer")
		equal(t, "listed groups", len(m.list()), 1)
		wantCode(t, m.offsets("").ErrorCode, nil)
		wantCode(t, m.deleteGroup(), nil)
		wantCode(t, m.deleteGroup(), kerr.GroupIDNotFound)

		m.joinAlone("orders")
		m.leave()
		time.Sleep(10 * time.Minute)
		equal(t, "after 10 minutes", f.groupMember("n1", f.Token).stateAndType(), "Dead/")
	})
}

func TestGroupHasNoProtocolTypeUntilItHasAMember(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 2)
		m := f.groupMember("n1", f.Token)
		wantCode(t, m.commit("orders", 0, 1, ""), nil)
		wantCode(t, m.commit("orders", 1, 1, ""), nil)
		equal(t, "description", m.stateAndType(), "Empty/")
		equal(t, "listed type", m.list()[0].ProtocolType, "")

		m.joinAlone("orders")
		wantCode(t, m.commit("orders", 0, 1, ""), nil)
		m.leave()
		wantCode(t, m.commit("orders", 0, 0, ""), nil)
		time.Sleep(10 * time.Minute)
		equal(t, "after a member and a reset", f.groupMember("n1", f.Token).stateAndType(), "Empty/consumer")
	})
}

func TestCommitStoresItsRetentionTime(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		api, c := f.Node("n1").Admin(), f.login("n1", f.Token)
		st, err := api.Stream(t.Context(), topicName("orders"))
		testkit.Must(t, err)
		for _, days := range []int64{1, 30, 8, 0} { // the commits differ in nothing else
			resp := call[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{
				Version: 4, Group: "billing", Generation: -1, RetentionTimeMillis: days*(24*time.Hour).Milliseconds() - 1,
				Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5}}}},
			})
			wantCode(t, resp.Topics[0].Partitions[0].ErrorCode, nil)
			page, err := api.ReadState(t.Context(), admin.ShardRef{Name: topicName("orders"), Incarnation: st.Incarnation}, "")
			testkit.Must(t, err)
			entries, err := shardstate.ParseChanges(page.Entries)
			testkit.Must(t, err)
			equal(t, fmt.Sprint("extra days for ", days), int64(binary.BigEndian.Uint16(entries[0].Value)), max(days-7, 0))
		}
	})
}
