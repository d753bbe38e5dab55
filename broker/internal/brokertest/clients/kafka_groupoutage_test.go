package clients

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestUnavailableShardAffectsOnlyItsOwnOffsets(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	logged, count := captureLog(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 3, func(s *admin.StreamSpec) { s.Durability = "Durable" })
		f.createStream("healthy", 1)
		coordinator, _ := f.coordinator()
		down := int32(0)
		for f.leaderOf(int(down)) == coordinator {
			down++
		}
		m := f.groupMember(coordinator.Name, f.Token)
		wantCode(t, m.commit("healthy", 0, 7, ""), nil)
		f.leaderOf(int(down)).Kill()
		m.wantOffset("healthy", 0, 7)

		equal(t, "listed groups", len(m.list()), 1)
		equal(t, "warnings", count("may omit empty groups"), 1)
		groups := call[*kmsg.DescribeGroupsResponse](m.rawConn, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"billing", "unknown"}}).Groups
		equal(t, "state", groups[0].State, "Empty")
		wantCode(t, groups[1].ErrorCode, kerr.CoordinatorLoadInProgress)
		wantCode(t, m.deleteGroup(), kerr.CoordinatorLoadInProgress)
		wantCode(t, call[*kmsg.OffsetDeleteResponse](f.login(coordinator.Name, f.Token), &kmsg.OffsetDeleteRequest{Group: "billing", Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: "orders", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: down}}},
		}}).ErrorCode, kerr.CoordinatorLoadInProgress)

		wantPartial := func(resp *kmsg.OffsetFetchResponse, whole, partition *kerr.Error) {
			t.Helper()
			wantCode(t, resp.ErrorCode, whole)
			equal(t, "healthy offset", resp.Topics[0].Partitions[0].Offset, 7)
			equal(t, "failed partition", resp.Topics[1].Partitions[0].Partition, down)
			wantCode(t, resp.Topics[1].Partitions[0].ErrorCode, partition)
		}
		wantPartial(m.offsets(""), nil, kerr.CoordinatorLoadInProgress)
		req := &kmsg.OffsetFetchRequest{Version: 7, Group: "billing", Topics: []kmsg.OffsetFetchRequestTopic{
			{Topic: "healthy", Partitions: []int32{0}}, {Topic: "orders", Partitions: []int32{down}},
		}}
		wantPartial(call[*kmsg.OffsetFetchResponse](m.rawConn, req), kerr.CoordinatorLoadInProgress, kerr.CoordinatorLoadInProgress)
		req.RequireStable = true
		wantPartial(call[*kmsg.OffsetFetchResponse](m.rawConn, req), nil, kerr.UnstableOffsetCommit)
		for _, c := range []struct {
			name, version string
			want          *kerr.Error
		}{
			{"librdkafka", "2.0.2", kerr.UnstableOffsetCommit},
			{"apache-kafka-java", "2.8.0", kerr.UnstableOffsetCommit},
			{"confluent-kafka-python", "2.4.0-rdkafka-2.3.0", kerr.UnstableOffsetCommit},
			{"librdkafka", "2.4.0", kerr.StaleMemberEpoch},
			{"confluent-kafka-python", "2.16.0-rdkafka-2.16.0", kerr.StaleMemberEpoch},
		} {
			call[*kmsg.ApiVersionsResponse](m.rawConn, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: c.name, ClientSoftwareVersion: c.version})
			wantPartial(call[*kmsg.OffsetFetchResponse](m.rawConn, req), nil, c.want)
		}
		req.Topics = req.Topics[1:]
		wantCode(t, call[*kmsg.OffsetFetchResponse](m.rawConn, req).Topics[0].Partitions[0].ErrorCode, kerr.UnstableOffsetCommit)

		batch := &kmsg.OffsetFetchRequest{Version: 9, RequireStable: true, Groups: slices.Repeat([]kmsg.OffsetFetchRequestGroup{{Group: "billing"}}, 100)}
		batch.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "orders", Partitions: []int32{down}}}
		fetched := call[*kmsg.OffsetFetchResponse](m.rawConn, batch).Groups
		wantCode(t, fetched[0].Topics[0].Partitions[0].ErrorCode, kerr.UnstableOffsetCommit)
		wantCode(t, fetched[1].ErrorCode, nil)
		wantCode(t, fetched[99].ErrorCode, kerr.CoordinatorLoadInProgress) // each search for all offsets waits for the shard

		limited := f.groupMember(coordinator.Name, f.Mint("stream.subscribe:stream:"+simcluster.Tenant+"/default/healthy"))
		equal(t, "topics revealed to a limited token", len(limited.offsets("").Topics), 1)
		wantCode(t, m.commit("orders", (down+1)%3, 1, ""), nil)
		wantCode(t, m.offsets("").ErrorCode, kerr.CoordinatorLoadInProgress)
	}, logged)
}

func TestStreamThatRejectsClientsIsNotReportedAsMissing(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		_, err := f.Node("n1").Admin().BeginRestore(t.Context(), admin.RestoreRequest{
			Spec: admin.StreamSpec{Name: topicName("orders"), Shards: 1}, Source: "backup", FirstOffsets: []uint64{0},
		})
		testkit.Must(t, err)
		m := f.groupMember("n1", f.Token)
		if topics := m.metadata().Topics; len(topics) != 1 || topics[0].ErrorCode != kerr.LeaderNotAvailable.Code {
			t.Errorf("the list of all topics is %+v", topics)
		}
		wantCode(t, m.offsets("").ErrorCode, kerr.CoordinatorLoadInProgress)
		wantCode(t, m.deleteGroup(), kerr.CoordinatorLoadInProgress)
	})
}

func TestOffsetRequestsHaveOneDeadlineForAllPartitions(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		const topics = 3
		shards := uint32(200) // a third of them becomes unavailable
		if testkit.RaceDetector {
			shards = 30
		}
		commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "billing", Generation: -1}
		fetch := &kmsg.OffsetFetchRequest{Version: 7, Group: "billing"}
		for i := range topics {
			topic := fmt.Sprint("orders", i)
			f.createStream(topic, shards, func(s *admin.StreamSpec) { s.Durability = "Durable" })
			commit.Topics = append(commit.Topics, kmsg.OffsetCommitRequestTopic{Topic: topic})
			fetch.Topics = append(fetch.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic})
			for p := range int32(shards) {
				commit.Topics[i].Partitions = append(commit.Topics[i].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: 1})
				fetch.Topics[i].Partitions = append(fetch.Topics[i].Partitions, p)
			}
		}
		coordinator, victim := f.coordinator()
		victim.PowerOff()
		for _, req := range []kmsg.Request{commit, fetch} {
			c := f.login(coordinator.Name, f.Token)
			var resp kmsg.Response
			for _, limit := range []time.Duration{service.RequestTimeout + time.Second, time.Second, time.Second} {
				began := time.Now()
				if resp = call[kmsg.Response](c, req); time.Since(began) > limit {
					t.Fatalf("%T took %v, want at most %v", req, time.Since(began), limit)
				}
				time.Sleep(2 * time.Second)
			}
			if r, ok := resp.(*kmsg.OffsetFetchResponse); ok {
				st, err := coordinator.Admin().Stream(t.Context(), topicName(r.Topics[topics-1].Topic))
				testkit.Must(t, err)
				for i, p := range r.Topics[topics-1].Partitions {
					if st.Shards[i].Owner == victim.Name {
						wantCode(t, p.ErrorCode, kerr.CoordinatorLoadInProgress)
					} else {
						equal(t, "offset of an available partition", p.Offset, 1)
					}
				}
			}
		}
	})
}
