package clients

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
)

func TestGroupStartsAtTheFirstRecordOfAnAddedPartition(t *testing.T) {
	t.Parallel()
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			simulateKafka(t, brokers, func(t *testing.T, f *kafkaFixture) {
				m := f.groupMember("n1", f.Token)
				for _, topic := range []string{"active", "stopped", "unread"} {
					f.createStream(topic, 2)
				}
				wantCode(t, m.commit("active", 1, 0, ""), nil)
				wantCode(t, m.commit("stopped", 1, 0, ""), nil)
				for _, topic := range []string{"stopped", "unread", "active"} {
					wantCode(t, m.growTopic(topic, 4), nil)
				}
				m.wantOffset("active", 2, 0)
				wantCode(t, m.commit("active", 3, 5, ""), nil)
				m.wantOffset("active", 0, -1) // not an added partition
				m.fillPartitions("stopped", 4, "first")
				time.Sleep(2 * inheritPause)
				wantCode(t, m.commit("unread", 0, 0, ""), nil) // the group starts to consume this topic after the addition
				m.wantOffset("unread", 2, -1)

				for _, n := range f.Nodes() {
					n.Stop()
				}
				time.Sleep(2 * time.Hour)
				brokertest.StartConcurrently(t, f.Nodes()...)
				time.Sleep(10 * time.Second)
				m = f.groupMember("n1", f.Token)
				m.wantOffset("active", 3, 5)
				m.wantOffset("stopped", 2, 0)
				m.wantOffset("stopped", 3, 0)
				m.wantOffset("unread", 2, -1)
			})
		})
	}
}

// inheritPause exceeds the interval at which brokers give groups their offsets on added partitions.
const inheritPause = 3 * time.Second

func TestAddedPartitionHasNoOffsetUntilOlderOnesRespond(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1, func(s *admin.StreamSpec) { s.Durability = "Durable" })
		m := f.groupMember("n1", f.Token)
		wantCode(t, m.commit("orders", 0, 0, ""), nil)
		wantCode(t, m.growTopic("orders", 2), nil)
		older, added := f.leaderOf(0), f.leaderOf(1)
		if older == added {
			t.Fatalf("placement: got both partitions on %s, want two brokers", older.Name)
		}
		older.Kill()
		m = f.groupMember(added.Name, f.Token)
		wantCode(t, m.offsets("orders", 1).ErrorCode, kerr.CoordinatorLoadInProgress)
		older.Start()
		time.Sleep(10 * time.Second)
		m.wantOffset("orders", 1, 0)
	})
}
