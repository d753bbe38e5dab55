package clients

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// leaderOf returns the leader or owner of a shard of the topic "orders", or the coordinator for shard -1.
func (f *kafkaFixture) leaderOf(shard int) *simcluster.Node {
	f.t.Helper()
	api := f.Node("n1").Admin()
	if shard < 0 {
		status, err := api.ClusterStatus(f.t.Context())
		testkit.Must(f.t, err)
		return f.Node(status.Groups[0].Leader)
	}
	st, err := api.Stream(f.t.Context(), topicName("orders"))
	testkit.Must(f.t, err)
	return f.Node(cmp.Or(st.Shards[shard].Leader, st.Shards[shard].Owner))
}

// coordinator returns the metadata leader and another broker.
func (f *kafkaFixture) coordinator() (leader, other *simcluster.Node) {
	f.t.Helper()
	f.AwaitInSync()
	leader = f.leaderOf(-1)
	return leader, slices.DeleteFunc(f.Members(), func(n *simcluster.Node) bool { return n == leader })[0]
}

// joinAs joins as a static member that has just started.
func (m *groupMember) joinAs(instance string) {
	m.t.Helper()
	req := m.joinRequest("orders")
	req.MemberID, req.InstanceID = "", &instance
	joined := call[*kmsg.JoinGroupResponse](m.rawConn, req)
	wantCode(m.t, joined.ErrorCode, nil)
	m.id, m.generation = joined.MemberID, joined.Generation
}

// reconnect connects to a node, and returns the code of the first heartbeat that a client would not retry.
func (m *groupMember) reconnect(f *kafkaFixture, node string) (code int16) {
	m.t.Helper()
	m.rawConn = f.login(node, f.Token)
	testkit.Retry(m.t, "a coordinator responds", 100*time.Millisecond, func(context.Context) error {
		if code = m.heartbeat(); kerr.IsRetriable(kerr.ErrorForCode(code)) {
			return kerr.ErrorForCode(code)
		}
		return nil
	})
	return code
}

// wantGroupSurvives checks a group across each fault. A fault returns the name of a running broker.
func wantGroupSurvives(t *testing.T, f *kafkaFixture, faults ...func() string) {
	f.createStream("orders", 1)
	m := f.groupMember("n1", f.Token)
	m.joinAs("pod")
	wantCode(t, call[*kmsg.SyncGroupResponse](m.rawConn, &kmsg.SyncGroupRequest{
		Version: 5, Group: "billing", MemberID: m.id, Generation: m.generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: []byte("all")}},
	}).ErrorCode, nil)
	for i, fault := range faults {
		fenced := &kmsg.HeartbeatRequest{Version: 4, Group: "billing", MemberID: m.id, InstanceID: new("pod"), Generation: m.generation}
		m.joinAs("pod")
		equal(t, "generation", m.generation, fenced.Generation)
		before := m.describe()
		wantCode(t, m.reconnect(f, fault()), nil)
		equal(t, "description", m.describe(), before)
		wantCode(t, call[*kmsg.HeartbeatResponse](m.rawConn, fenced).ErrorCode, kerr.FencedInstanceID)
		wantCode(t, m.commit("orders", 0, int64(i), ""), nil)
		wantCode(t, m.deleteGroup(), kerr.NonEmptyGroup)
	}
	left := *m
	m.leave()
	wantCode(t, m.deleteGroup(), nil)
	wantCode(t, left.reconnect(f, faults[0]()), kerr.UnknownMemberID)
	equal(t, "state of the deleted group", left.describe().State, "Dead")
}

func TestGroupSurvivesCoordinatorChanges(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		transfer := func() string {
			leader, other := f.coordinator()
			testkit.Must(t, leader.Admin().TransferLeader(t.Context(), 0, other.Name, ""))
			return leader.Name
		}
		restart := func(end func(*simcluster.Node)) func() string {
			return func() string {
				leader, other := f.coordinator()
				end(leader)
				leader.Start()
				f.AwaitInSync()
				return other.Name
			}
		}
		wantGroupSurvives(t, f, transfer, restart((*simcluster.Node).PowerOff), restart((*simcluster.Node).Stop))
	})
}

func TestGroupSurvivesStandaloneRestarts(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		n := f.Node("n1")
		wantGroupSurvives(t, f, func() string { n.PowerOff(); return n.Start().Name }, func() string { n.Stop(); return n.Start().Name })
	})
}
