package clients

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func (f *kafkaFixture) lagByGroup() map[string]uint64 {
	f.t.Helper()
	list, err := f.Node("n1").Admin().ConsumerGroups(f.t.Context(), admin.ConsumerGroupQuery{})
	testkit.Must(f.t, err)
	lags := make(map[string]uint64)
	for _, g := range list.Groups {
		lags[g.Group] = g.Lag
	}
	return lags
}

func TestLagOmitsControlRecords(t *testing.T) {
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 2)
		m := f.groupMember("n1", f.Token)
		want := func(when string, lag uint64) {
			t.Helper()
			equal(t, "lag "+when, f.lagByGroup(), map[string]uint64{"kafka:billing": lag})
		}
		first := m.produce("orders", newBatch([]string{"a", "b"}), nil)
		wantCode(t, call[*kmsg.DeleteRecordsResponse](m.rawConn, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: first + 1}}},
		}}).Topics[0].Partitions[0].ErrorCode, nil)
		wantCode(t, m.commit("orders", 1, 0, ""), nil)
		want("without a commit on the trimmed partition", 1)
		wantCode(t, m.commit("orders", 0, first+2, ""), nil)
		last := m.produce("orders", one("c"), nil)
		want("across a trim record", 1)
		wantCode(t, m.commit("orders", 0, last+1, ""), nil)
		leader := f.leaderOf(0)
		leader.Kill()
		leader.Start()
		f.AwaitInSync()
		want("after a leader change", 0)
	})
}

func TestNativeGroupDoesNotHideAKafkaGroup(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		_, err := f.Node("n1").Admin().ApplyGroup(t.Context(), topicName("orders"), "kafka:billing", admin.GroupConfig{})
		testkit.Must(t, err)
		m := f.groupMember("n1", f.Token)
		wantCode(t, m.commit("orders", 0, m.produce("orders", newBatch([]string{"a", "b"}), nil)+1, ""), nil)
		equal(t, "lag", f.lagByGroup(), map[string]uint64{"kafka:billing": 2, "kafka:kafka:billing": 1})
	})
}
