package clients

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (m *groupMember) staticJoin(version int16, instance, topic string) *kmsg.JoinGroupRequest {
	req := m.joinRequest(topic)
	req.Version, req.InstanceID = version, &instance
	return req
}

// joined reads the response to a join, which must succeed.
func (m *groupMember) joined(req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	m.t.Helper()
	resp := receive[*kmsg.JoinGroupResponse](m.rawConn, req)
	wantCode(m.t, resp.ErrorCode, nil)
	m.id, m.generation = resp.MemberID, resp.Generation
	return resp
}

func (m *groupMember) join(req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	m.t.Helper()
	m.send(req)
	return m.joined(req)
}

// sync assigns each of the given members its index, and returns the assignment of m.
func (m *groupMember) sync(assigned ...*groupMember) string {
	m.t.Helper()
	req := &kmsg.SyncGroupRequest{Version: 5, Group: "billing", MemberID: m.id, Generation: m.generation}
	for i, k := range assigned {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: k.id, MemberAssignment: fmt.Append(nil, i)})
	}
	resp := call[*kmsg.SyncGroupResponse](m.rawConn, req)
	wantCode(m.t, resp.ErrorCode, nil)
	return string(resp.MemberAssignment)
}

func TestRestartedStaticLeaderLeadsWithoutAssigning(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.AddRelay("r1", f.Members(), withKafka).Start()
		role := func(r *kmsg.JoinGroupResponse) string {
			var topics []string
			for _, k := range r.Members {
				var subscription kmsg.ConsumerMemberMetadata
				if subscription.ReadFrom(k.ProtocolMetadata) == nil {
					topics = append(topics, subscription.Topics...)
				}
			}
			return fmt.Sprintf("generation %d, leads %t, skips %t, %v", r.Generation, r.LeaderID == r.MemberID, r.SkipAssignment, topics)
		}
		leader, follower := f.groupMember("n1", f.Token), f.groupMember("n2", f.Token)
		equal(t, "first join", role(leader.join(leader.staticJoin(9, "pod-1", "orders"))), "generation 1, leads true, skips false, [orders]")
		second := follower.staticJoin(9, "pod", "refunds") // the leader's ID also starts with this instance
		follower.send(second)
		time.Sleep(time.Second)
		leader.join(leader.staticJoin(9, "pod-1", "orders"))
		follower.joined(second)
		leader.sync(leader, follower)
		follower.sync()

		const follows = "generation 2, leads false, skips false, []"
		for _, node := range []string{"n1", "n2", "n3", "r1"} {
			leader, follower = f.groupMember(node, f.Token), f.groupMember(node, f.Token)
			equal(t, node+": follower", role(follower.join(follower.staticJoin(9, "pod", "refunds"))), follows)
			equal(t, node+": leader at version 8", role(leader.join(leader.staticJoin(8, "pod-1", "orders"))), follows)
			leader.id = ""
			equal(t, node+": leader", role(leader.join(leader.staticJoin(9, "pod-1", "orders"))), "generation 2, leads true, skips true, [orders refunds]")
			equal(t, node+": assignments", leader.sync()+follower.sync(), "01")
		}

		again := leader.staticJoin(9, "pod-1", "orders") // as after a partition was added
		leader.send(again)
		time.Sleep(time.Second)
		g := follower.describe()
		equal(t, "state and assignment", g.State+" "+string(g.Members[1].MemberAssignment), "PreparingRebalance 1")
		follower.join(follower.staticJoin(9, "pod", "refunds"))
		equal(t, "rejoin", role(leader.joined(again)), "generation 3, leads true, skips false, [orders refunds]")
	})
}

func TestFindCoordinatorAnswersEachKey(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		for keyType, want := range []*kerr.Error{nil, kerr.TransactionalIDAuthorizationFailed, kerr.InvalidRequest} {
			req := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: int8(keyType), CoordinatorKey: "a", CoordinatorKeys: []string{"a", "b", "a"}}
			single := call[*kmsg.FindCoordinatorResponse](c, req)
			wantCode(t, single.ErrorCode, want)
			for req.Version = 4; req.Version <= 6; req.Version++ {
				var keys []string
				for _, k := range call[*kmsg.FindCoordinatorResponse](c, req).Coordinators {
					keys = append(keys, k.Key)
					wantCode(t, k.ErrorCode, want)
					equal(t, "coordinator", []any{k.NodeID, k.Host, k.Port}, []any{single.NodeID, single.Host, single.Port})
				}
				equal(t, "keys", keys, []string{"a", "b"})
			}
		}
	})
}

func TestOffsetFetchAnswersEachGroup(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 2)
		m := f.groupMember("n1", f.Mint("group.consume:group:"+simcluster.Tenant+"/default/orders/billing", "stream.read:*"))
		wantCode(t, m.commit("orders", 1, 5, "note"), nil)
		named := []kmsg.OffsetFetchRequestGroupTopic{{Topic: "orders", Partitions: []int32{0, 1}}}
		for _, version := range []int16{8, 9} {
			var got []string
			for _, g := range call[*kmsg.OffsetFetchResponse](m.rawConn, &kmsg.OffsetFetchRequest{Version: version, Groups: []kmsg.OffsetFetchRequestGroup{
				{Group: "denied", Topics: named}, {Group: "billing", Topics: named}, {Group: "billing"}, {Group: "billing", Topics: named[:0]}, {},
			}}).Groups {
				text := fmt.Appendf(nil, "%s code %d", g.Group, g.ErrorCode)
				for _, topic := range g.Topics {
					for _, p := range topic.Partitions {
						text = fmt.Appendf(text, " %s/%d=%d%s", topic.Topic, p.Partition, p.Offset, *p.Metadata)
					}
				}
				got = append(got, string(text))
			}
			equal(t, fmt.Sprint("groups at version ", version), got, []string{
				"denied code 30 orders/0=-1 orders/1=-1", "billing code 0 orders/0=-1 orders/1=5note", "billing code 0 orders/1=5note", "billing code 0", " code 24",
			})
		}
	})
}

func TestGroupTypesAndUnknownGroups(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		m := f.groupMember("n1", f.Token)
		wantCode(t, m.commit("orders", 0, 1, ""), nil)
		for filter, want := range map[string][]string{"Classic": {"billing classic"}, "consumer": nil} {
			var got []string
			for _, g := range call[*kmsg.ListGroupsResponse](m.rawConn, &kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{"share", filter}}).Groups {
				got = append(got, g.Group+" "+g.GroupType)
			}
			equal(t, "groups of type "+filter, got, want)
		}
		groups := call[*kmsg.DescribeGroupsResponse](m.rawConn, &kmsg.DescribeGroupsRequest{Version: 6, Groups: []string{"billing", "unknown"}}).Groups
		wantCode(t, groups[0].ErrorCode, nil)
		wantCode(t, groups[1].ErrorCode, kerr.GroupIDNotFound)
	})
}

func TestReasonsForJoiningAndLeavingAreLogged(t *testing.T) {
	testkit.Raced(t)
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		m := f.groupMember("n1", f.Token)
		req := m.staticJoin(8, "pod", "orders")
		req.Reason = new("metadata changed")
		m.join(req)
		call[*kmsg.LeaveGroupResponse](m.rawConn, &kmsg.LeaveGroupRequest{Version: 5, Group: "billing", Members: []kmsg.LeaveGroupRequestMember{
			{MemberID: m.id, Reason: new("poll timeout")}, {MemberID: "stranger", Reason: new("poll timeout")},
		}})
		equal(t, "lines about the join and the leave", []int{count("metadata changed"), count("poll timeout")}, []int{1, 1})
	}, logged)
}
