package clients

import (
	"fmt"
	"math"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// allocatedBy returns the fewest bytes that the process allocates during a call of request.
func allocatedBy(request func()) uint64 {
	least := uint64(math.MaxUint64)
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		request()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// Allocations stand for the cost, so the test must not run in parallel with others.
func TestKafkaRequestCostsDoNotGrowWithOtherTopics(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := &kafkaFixture{Cluster: simcluster.New(t, testkit.Seed(t)), t: t}
		f.AddStandalone("n1", withKafka).Start()
		f.createStream("t", 1)
		m := f.groupMember("n1", f.Token)
		wantCode(t, m.commit("t", 0, 0, ""), nil)
		id := m.metadata("t").Topics[0].TopicID
		requests := map[string]func(){
			"Metadata by name": func() { m.metadata("t") },
			"Metadata by ID": func() {
				resp := call[*kmsg.MetadataResponse](m.rawConn, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: id}}})
				equal(t, "topic of the ID", resp.Topics[0].Topic, new("t"))
			},
			"ListOffsets": func() { m.listOffset("t", -1) },
			"DescribeLogDirs": func() {
				equal(t, "described logs", len(m.logSizes(kmsg.DescribeLogDirsRequestTopic{Topic: "t", Partitions: []int32{0}})), 1)
			},
			"OffsetFetch": func() { m.offsets("t", 0) },
			"ListGroups": func() {
				equal(t, "listed groups", len(call[*kmsg.ListGroupsResponse](m.rawConn, &kmsg.ListGroupsRequest{Version: 5}).Groups), 1)
			},
		}
		before := map[string]uint64{}
		for name, request := range requests {
			before[name] = allocatedBy(request)
		}
		const others = 150
		for i := range others {
			f.createStream(fmt.Sprint("other", i), 1)
		}
		for name, request := range requests {
			want := before[name] * 3 / 2
			if name == "ListGroups" { // it lists the namespace, but sends no request to a local shard without offsets
				want += others * 128
			}
			if got := allocatedBy(request); got > want {
				t.Errorf("%s beside %d other topics: got %d allocated bytes, want at most %d", name, others, got, want)
			}
		}
	})
}

func TestTopicListHasOnlyItsNamespace(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		for _, namespace := range []string{"a", "default", "default2", "z"} {
			for _, topic := range []string{"0", "z"} {
				f.createStream(namespace+topic, 1, inMemory, func(s *admin.StreamSpec) { s.Namespace = namespace })
			}
		}
		var got []string
		for _, topic := range f.login("n1", f.Token).metadata().Topics {
			got = append(got, *topic.Topic)
		}
		equal(t, "listed topics", got, []string{"default0", "defaultz"})
	})
}
