package clients

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestStaleCatalogReportsNoOffsetAsMissing(t *testing.T) {
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("grown", 1)
		leader, stale := f.coordinator()
		f.AddRelay("relay", []*simcluster.Node{stale}, withKafka).Start()
		readers := []*groupMember{f.groupMember(stale.Name, f.Token), f.groupMember("relay", f.Token)}
		for _, m := range readers {
			m.wantOffset("missing", 0, -1)
			m.wantOffset("grown", 1, -1)
		}

		f.cutOff(stale)
		_, _, err := leader.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: topicName("created"), Durability: "Quorum"}, "")
		testkit.Must(t, err)
		writer := f.groupMember(leader.Name, f.Token)
		wantCode(t, writer.commit("created", 0, 7, ""), nil)
		for _, m := range readers {
			if resp := m.offsets("created", 0); resp.ErrorCode == 0 {
				m.wantOffset("created", 0, 7) // a relay may have changed to another broker
			} else {
				wantCode(t, resp.ErrorCode, kerr.CoordinatorLoadInProgress)
			}
			if resp := m.offsets("grown", 1); m == readers[0] { // the broker cannot tell whether partitions were added
				wantCode(t, resp.ErrorCode, kerr.CoordinatorLoadInProgress)
			}
		}

		f.Net.HealAll()
		f.AwaitInSync()
		for _, node := range []string{stale.Name, "relay"} {
			f.groupMember(node, f.Token).wantOffset("created", 0, 7)
		}
	})
}

func TestDeposedCoordinatorReportsNoOffsetAsMissing(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		if leader, _ := f.coordinator(); leader.Name != "n3" {
			testkit.Must(t, leader.Admin().TransferLeader(t.Context(), 0, "n3", ""))
		}
		reader := f.groupMember("n3", f.Token)
		reader.wantOffset("orders", 0, -1)
		equal(t, "groups", len(reader.list()), 0)
		equal(t, "coordinator", f.leaderOf(-1).Name, "n3")

		f.cutOff(f.Node("n3"))
		time.Sleep(5 * time.Second)
		f.createStream("orders", 1)
		wantCode(t, f.groupMember("n1", f.Token).commit("orders", 0, 7, ""), nil)
		for request, code := range map[string]int16{
			"named partition": reader.offsets("orders", 0).ErrorCode,
			"all topics":      reader.offsets("").ErrorCode,
			"describe":        reader.describe().ErrorCode,
			"delete":          reader.deleteGroup(),
		} {
			if code != kerr.CoordinatorLoadInProgress.Code {
				t.Errorf("%s: got error %v", request, kerr.ErrorForCode(code))
			}
		}

		f.Net.HealAll()
		f.AwaitInSync()
		f.groupMember("n3", f.Token).wantOffset("orders", 0, 7)
	}, simcluster.WithLongLease("n3"))
}

// A relay caches the number of partitions, and a broker learns of added ones after the coordinator does.
func TestAllOffsetsIncludeAddedPartitions(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		leader, slow := f.coordinator()
		f.AddRelay("relay", f.Members(), withKafka).Start()
		writer := f.groupMember(leader.Name, f.Token)
		readers := []*groupMember{f.groupMember(slow.Name, f.Token), f.groupMember("relay", f.Token)}
		wantCode(t, writer.commit("orders", 0, 1, ""), nil)
		for _, m := range readers {
			equal(t, "partitions", len(m.offsets("").Topics[0].Partitions), 1)
		}
		_, err := leader.Admin().UpdateStream(t.Context(), topicName("orders"), admin.StreamChange{Shards: new(uint32(3))})
		testkit.Must(t, err)
		wantCode(t, writer.commit("orders", 2, 1, ""), nil)
		for _, m := range readers {
			resp := m.offsets("")
			for retries := 0; resp.ErrorCode == kerr.CoordinatorLoadInProgress.Code && retries < 20; retries++ {
				time.Sleep(100 * time.Millisecond)
				resp = m.offsets("")
			}
			wantCode(t, resp.ErrorCode, nil)
			equal(t, "partitions", len(resp.Topics[0].Partitions), 3) // the group inherits an offset on partition 1
		}
	})
}

func TestAllOffsetsConfirmTopicsConcurrently(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		const topics, delay = 40, 25 * time.Millisecond
		leader, follower := f.coordinator()
		writer := f.groupMember(leader.Name, f.Token)
		for i := range topics {
			f.createStream(fmt.Sprint("orders", i), 1)
			wantCode(t, writer.commit(fmt.Sprint("orders", i), 0, 1, ""), nil)
		}
		reader := f.groupMember(follower.Name, f.Token)
		f.Net.Delay(follower.Name, leader.Name, delay, 0)
		began := time.Now()
		resp := reader.offsets("")
		if took := time.Since(began); took > topics*delay/2 {
			t.Errorf("the request took %v", took)
		}
		wantCode(t, resp.ErrorCode, nil)
		equal(t, "topics", len(resp.Topics), topics)
	})
}

// librdkafka's admin client crashes if this request reports that the coordinator is unavailable or has moved.
func TestAllOffsetsAreLoadingWithoutACoordinator(t *testing.T) {
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		leader, follower := f.coordinator()
		m := f.groupMember(follower.Name, f.Token)
		wantCode(t, f.groupMember(leader.Name, f.Token).commit("orders", 0, 1, ""), nil)
		f.cutOff(follower)
		wantCode(t, m.offsets("").ErrorCode, kerr.CoordinatorLoadInProgress)
	})
}
