package clients

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// cutOff separates a broker from the other brokers. Clients and relays can still reach it.
func (f *kafkaFixture) cutOff(n *simcluster.Node) {
	for _, other := range f.Members() {
		if other != n {
			f.Net.Cut(n.Name, other.Name)
		}
	}
}

func TestDeposedLeaderReportsNoCommittedOffsetAsOutOfRange(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.AwaitInSync()
		st, err := f.Node("n1").Admin().Stream(t.Context(), topicName("orders"))
		testkit.Must(t, err)
		if leader := f.leaderOf(0); leader.Name != "n3" {
			testkit.Must(t, leader.Admin().TransferLeader(t.Context(), st.Shards[0].Group, "n3", ""))
		}
		f.AddRelay("relay", []*simcluster.Node{f.Node("n3")}, withKafka).Start()
		direct, relayed := f.login("n3", f.Token), f.login("relay", f.Token)
		first := direct.produce("orders", one("a"), nil)
		equal(t, "relayed records", valuesOf(t, relayed.fetch("orders", first)), "a")
		equal(t, "leader", f.leaderOf(0).Name, "n3")
		wantCode(t, direct.fetch("orders", first+100).ErrorCode, kerr.OffsetOutOfRange)

		f.cutOff(f.Node("n3"))
		f.Net.Cut("relay", "n1") // the relay would leave a broker whose revocation list is stale
		f.Net.Cut("relay", "n2")
		time.Sleep(5 * time.Second)
		producer, since := f.login("n1", f.Token), time.Now().UnixMilli()
		producer.produce("orders", one("b"), nil)
		last := producer.produce("orders", one("c"), nil)
		wantCode(t, relayed.fetch("orders", last).ErrorCode, kerr.NotLeaderForPartition)
		wantCode(t, direct.fetch("orders", last).ErrorCode, kerr.NotLeaderForPartition)
		for _, node := range []string{"n3", "relay"} { // a consumer that finds no record since a time starts at the end
			wantCode(t, f.login(node, f.Token).listOffset("orders", since).ErrorCode, kerr.NotLeaderForPartition)
		}

		f.Net.HealAll()
		f.AwaitInSync()
		equal(t, "records", valuesOf(t, f.login("n3", f.Token).fetch("orders", last)), "c")
	}, simcluster.WithLongLease("n3"))
}
