package clients

import (
	"cmp"
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// groupMember sends the requests of one member of the group "billing".
type groupMember struct {
	*rawConn

	id         string
	generation int32
	sessionMS  int32 // 10 minutes if 0
}

func (f *kafkaFixture) groupMember(node, token string) *groupMember {
	return &groupMember{rawConn: f.login(node, token), generation: -1}
}

func (m *groupMember) joinRequest(topics ...string) *kmsg.JoinGroupRequest {
	return &kmsg.JoinGroupRequest{
		Version: 7, Group: "billing", MemberID: m.id, SessionTimeoutMillis: cmp.Or(m.sessionMS, 600_000), RebalanceTimeoutMillis: 60_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)}},
	}
}

// requestID sends a first join, and returns its error code.
func (m *groupMember) requestID(topics ...string) int16 {
	m.id = ""
	resp := call[*kmsg.JoinGroupResponse](m.rawConn, m.joinRequest(topics...))
	m.id = resp.MemberID
	return resp.ErrorCode
}

// joinAlone makes m the only member of a stable group.
func (m *groupMember) joinAlone(topics ...string) {
	m.t.Helper()
	wantCode(m.t, m.requestID(topics...), kerr.MemberIDRequired)
	joined := call[*kmsg.JoinGroupResponse](m.rawConn, m.joinRequest(topics...))
	wantCode(m.t, joined.ErrorCode, nil)
	m.generation = joined.Generation
	synced := call[*kmsg.SyncGroupResponse](m.rawConn, &kmsg.SyncGroupRequest{
		Version: 5, Group: "billing", MemberID: m.id, Generation: m.generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: []byte("all")}},
	})
	if synced.ErrorCode != 0 || string(synced.MemberAssignment) != "all" || joined.LeaderID != m.id {
		m.t.Fatalf("joined with %+v, synced with %+v", joined, synced)
	}
}

func (m *groupMember) heartbeat() int16 {
	return call[*kmsg.HeartbeatResponse](m.rawConn, &kmsg.HeartbeatRequest{Version: 4, Group: "billing", MemberID: m.id, Generation: m.generation}).ErrorCode
}

func (m *groupMember) leave() {
	m.t.Helper()
	resp := call[*kmsg.LeaveGroupResponse](m.rawConn, &kmsg.LeaveGroupRequest{Version: 4, Group: "billing", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}})
	wantCode(m.t, resp.Members[0].ErrorCode, nil)
	m.id, m.generation = "", -1
}

func (m *groupMember) commit(topic string, partition int32, offset int64, metadata string) int16 {
	return call[*kmsg.OffsetCommitResponse](m.rawConn, &kmsg.OffsetCommitRequest{
		Version: 8, Group: "billing", MemberID: m.id, Generation: m.generation,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, Metadata: &metadata}}}},
	}).Topics[0].Partitions[0].ErrorCode
}

// offsets fetches the offsets of a topic's partitions, or of all topics if no partition is given.
func (m *groupMember) offsets(topic string, partitions ...int32) *kmsg.OffsetFetchResponse {
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "billing"}
	if partitions != nil {
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: partitions}}
	}
	return call[*kmsg.OffsetFetchResponse](m.rawConn, req)
}

func (m *groupMember) wantOffset(topic string, partition int32, want int64) {
	m.t.Helper()
	if resp := m.offsets(topic, partition); resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].Offset != want {
		m.t.Fatalf("%s/%d: got %+v, want offset %d", topic, partition, resp, want)
	}
}

func (m *groupMember) describe() kmsg.DescribeGroupsResponseGroup {
	return call[*kmsg.DescribeGroupsResponse](m.rawConn, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"billing"}}).Groups[0]
}

func (m *groupMember) list() []kmsg.ListGroupsResponseGroup {
	m.t.Helper()
	resp := call[*kmsg.ListGroupsResponse](m.rawConn, &kmsg.ListGroupsRequest{Version: 4})
	wantCode(m.t, resp.ErrorCode, nil)
	return resp.Groups
}

func (m *groupMember) deleteGroup() int16 {
	return call[*kmsg.DeleteGroupsResponse](m.rawConn, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"billing"}}).Groups[0].ErrorCode
}

func (m *groupMember) deleteOffset(topic string, partition int32) int16 {
	m.t.Helper()
	resp := call[*kmsg.OffsetDeleteResponse](m.rawConn, &kmsg.OffsetDeleteRequest{
		Group: "billing", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}},
	})
	wantCode(m.t, resp.ErrorCode, nil)
	return resp.Topics[0].Partitions[0].ErrorCode
}

func TestGroupLifecycleThroughEveryBrokerAndARelay(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 3)
		f.AddRelay("r1", f.Members(), withKafka).Start()
		listings := 0
		for _, node := range []string{"n1", "n2", "n3", "r1"} {
			m := f.groupMember(node, f.Token)
			m.joinAlone("orders")
			wantCode(t, m.heartbeat(), nil)
			m.wantOffset("orders", 1, -1)
			wantCode(t, m.commit("orders", 1, 5, "note"), nil)
			wantCode(t, m.commit("orders", 2, 6, ""), nil)
			if all := m.offsets(""); len(all.Topics) != 1 || len(all.Topics[0].Partitions) != 2 || *all.Topics[0].Partitions[0].Metadata != "note" {
				t.Fatalf("%s: all offsets: %+v", node, all)
			}
			if g := m.describe(); g.State != "Stable" || g.Protocol != "range" || len(g.Members) != 1 || string(g.Members[0].MemberAssignment) != "all" {
				t.Fatalf("%s: description: %+v", node, g)
			}
			wantCode(t, m.deleteGroup(), kerr.NonEmptyGroup)
			wantCode(t, m.deleteOffset("orders", 2), kerr.GroupSubscribedToTopic)
			wantCode(t, m.deleteOffset("orders", 99), kerr.UnknownTopicOrPartition)

			m.leave()
			listings += len(m.list())
			if state := m.describe().State; state != "Empty" {
				t.Fatalf("%s: state %s", node, state)
			}
			wantCode(t, m.deleteOffset("orders", 99), kerr.UnknownTopicOrPartition)
			wantCode(t, m.deleteOffset("orders", 2), nil)
			m.wantOffset("orders", 1, 5)
			m.wantOffset("orders", 2, -1)
			wantCode(t, m.deleteGroup(), nil)
			wantCode(t, m.deleteGroup(), kerr.GroupIDNotFound)
		}
		if listings != 2 {
			t.Errorf("%d nodes listed the group, want the coordinator and the relay", listings)
		}
	})
}

func TestForwardedJoinWaitsForASlowMember(t *testing.T) {
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.AddRelay("r1", f.Members(), withKafka).Start()
		slow, second := f.groupMember("n2", f.Token), f.groupMember("r1", f.Token)
		slow.joinAlone("orders")
		wantCode(t, second.requestID("orders"), kerr.MemberIDRequired)
		join := second.joinRequest("orders")
		second.send(join)
		time.Sleep(25 * time.Second)
		wantCode(t, slow.heartbeat(), kerr.RebalanceInProgress)
		led := call[*kmsg.JoinGroupResponse](slow.rawConn, slow.joinRequest("orders"))
		if got := receive[*kmsg.JoinGroupResponse](second.rawConn, join); got.ErrorCode != 0 || got.Generation != 2 || len(led.Members) != 2 {
			t.Errorf("the leader received %+v, and the new member %+v", led, got)
		}
	})
}

func TestInvalidCommitsStoreNothing(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.createStream("ticks", 1, func(s *admin.StreamSpec) { s.Durability = "Memory" })
		m := f.groupMember("n1", f.Token)
		wantCode(t, m.commit("orders", 0, 3, ""), nil)
		wantCode(t, m.commit("orders", 0, 4, strings.Repeat("x", 4097)), kerr.OffsetMetadataTooLarge)
		wantCode(t, m.commit("orders", 1, 4, ""), kerr.UnknownTopicOrPartition)
		wantCode(t, m.commit("missing", 0, 4, ""), kerr.UnknownTopicOrPartition)
		wantCode(t, m.commit("ticks", 0, 4, ""), kerr.PolicyViolation)
		member := f.groupMember("n1", f.Token)
		member.joinAlone("orders")
		wantCode(t, m.commit("orders", 0, 4, ""), kerr.UnknownMemberID)
		member.generation--
		wantCode(t, member.commit("orders", 0, 4, ""), kerr.IllegalGeneration)
		m.wantOffset("missing", 0, -1)
		m.wantOffset("ticks", 0, -1)

		f.Node("n1").Kill()
		f.Node("n1").Start()
		member.rawConn = f.login("n1", f.Token)
		wantCode(t, member.heartbeat(), kerr.IllegalGeneration)
		member.wantOffset("orders", 0, 3)
		testkit.Must(t, f.Node("n1").Admin().DeleteStream(t.Context(), topicName("orders")))
		f.createStream("orders", 1)
		member.wantOffset("orders", 0, -1)
	})
}

func TestGroupPermissions(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.createStream("other", 1)
		const streams = simcluster.Tenant + "/default/"
		consumer := f.groupMember("n1", f.Mint("stream.subscribe:stream:"+streams+"orders"))
		consumer.joinAlone("orders")
		wantCode(t, consumer.commit("orders", 0, 1, ""), nil)
		for _, permission := range []string{"stream.read:*", "stream.subscribe:stream:" + streams + "other", "group.consume:group:" + streams + "orders/audit"} {
			m := f.groupMember("n1", f.Mint(permission))
			for _, topics := range [][]string{{"orders"}, {"other"}, nil} {
				wantCode(t, m.requestID(topics...), kerr.GroupAuthorizationFailed)
			}
			wantCode(t, m.offsets("orders", 0).ErrorCode, kerr.GroupAuthorizationFailed)
			wantCode(t, m.describe().ErrorCode, kerr.GroupAuthorizationFailed)
			wantCode(t, m.deleteGroup(), kerr.GroupAuthorizationFailed)
			if groups, all := m.list(), m.offsets(""); len(groups) != 0 || len(all.Topics) != 0 {
				t.Errorf("%s: listed %+v with offsets %+v", permission, groups, all)
			}
		}
		wantCode(t, consumer.heartbeat(), nil)
		consumer.leave()
		wantCode(t, f.groupMember("n1", f.Mint("stream.read:*")).commit("orders", 0, 9, ""), kerr.GroupAuthorizationFailed)
		wantCode(t, consumer.deleteOffset("orders", 0), kerr.GroupAuthorizationFailed)
		wantCode(t, consumer.deleteGroup(), kerr.GroupAuthorizationFailed)
		consumer.wantOffset("orders", 0, 1)
	})
}

func TestNativeGroupRequestsNeitherRetainNorRevealNames(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("secret", 1)
		f.groupMember("n1", f.Token).joinAlone("secret")
		token := f.Mint("stream.subscribe:stream:" + simcluster.Tenant + "/default/orders")
		c := f.Node("n1").Client(func(cfg *client.Config) { cfg.Token = token })
		response, err := c.Request(t.Context(), &wire.KafkaGroup{TenantID: simcluster.Tenant, Namespace: "default", Group: "billing", Op: wire.KafkaDescribe}, nil)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeForbidden || strings.Contains(e.Error(), "secret") {
			t.Errorf("describe: %+v, %v", response, err)
		}
		for namespace, topic := range map[string]string{"default/orders/" + strings.Repeat("x", 1<<16): "orders", "default": "orders/app-"} {
			response, err := c.Request(t.Context(), &wire.KafkaGroup{
				TenantID: simcluster.Tenant, Namespace: namespace, Group: "g", Op: wire.KafkaJoin, RequireID: true, SessionMS: 60_000,
				Member: wire.KafkaMember{Streams: []string{topic}}, ProtocolType: "consumer", Protocols: []wire.KafkaBlob{{Name: "range"}},
			}, nil)
			if r, ok := response.(*wire.KafkaGroupResult); !ok || r.Code != kerr.InvalidRequest.Code {
				t.Errorf("join of %.20s/%s: %+v, %v", namespace, topic, response, err)
			}
		}
	})
}

func TestDescribeFindsEachOfSeveralGroups(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		m := f.groupMember("n1", f.Token)
		wantCode(t, m.commit("orders", 0, 1, ""), nil)
		groups := call[*kmsg.DescribeGroupsResponse](m.rawConn, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"z", "billing", "a"}}).Groups
		if len(groups) != 3 || groups[0].State != "Dead" || groups[1].State != "Empty" || groups[2].State != "Dead" {
			t.Errorf("got %+v", groups)
		}
	})
}

func TestOffsetsOfIdleGroupsExpire(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		ctx, api := t.Context(), f.Node("n1").Admin()
		st, err := api.BeginRestore(ctx, admin.RestoreRequest{Spec: admin.StreamSpec{Name: topicName("orders")}, Source: "test", FirstOffsets: []uint64{0}})
		testkit.Must(t, err)
		var entries []byte
		for group, days := range map[string]int{"billing": 8, "idle": 8, "recent": 6} {
			value := binary.BigEndian.AppendUint64(make([]byte, 16), uint64(time.Now().AddDate(0, 0, -days).UnixMicro()))
			entries = shardstate.AppendChanges(entries, shardstate.Change{Table: shardstate.TableKafkaOffsets, Key: group, Entry: shardstate.Entry{Value: value}})
		}
		_, err = api.ImportState(ctx, admin.ShardRef{Name: topicName("orders"), Incarnation: st.Incarnation}, entries)
		testkit.Must(t, err)
		_, err = api.FinishRestore(ctx, topicName("orders"), admin.FinishRestoreRequest{Incarnation: st.Incarnation, NextOffsets: []uint64{0}})
		testkit.Must(t, err)

		time.Sleep(58 * time.Minute)
		m := f.groupMember("n1", f.Mint("stream.subscribe:*"))
		m.joinAlone("orders")
		if groups := m.list(); len(groups) != 3 {
			t.Fatalf("before the sweep: %+v", groups)
		}
		time.Sleep(3 * time.Minute)
		m.leave()
		if groups := m.list(); len(groups) != 2 || groups[0].Group != "billing" || groups[1].Group != "recent" {
			t.Errorf("after the sweep: %+v", groups)
		}
	})
}

func TestPatternSubscriptionsSeeOnlyPermittedTopics(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.createStream("other", 1)
		for _, action := range []string{"stream.subscribe", "stream.publish", "stream.manage"} {
			c := f.login("n1", f.Mint(action+":stream:"+simcluster.Tenant+"/default/orders"))
			if topics := c.metadata().Topics; len(topics) != 1 || *topics[0].Topic != "orders" {
				t.Errorf("%s: listed %+v, want only orders", action, topics)
			}
		}
	})
}

func TestMemberThatLosesItsPermissionIsRemoved(t *testing.T) {
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.AddRelay("r1", f.Members(), withKafka).Start()
		observer := f.groupMember("n1", f.Token)
		for _, node := range []string{"n1", "n2", "r1"} {
			m := f.groupMember(node, f.Token)
			m.sessionMS = 6000
			m.joinAlone("orders")
			wantCode(t, m.heartbeat(), nil)
			m.rawConn = f.login(node, f.Mint("stream.read:*"))
			for range 7 {
				if code := m.heartbeat(); code != kerr.UnknownMemberID.Code {
					wantCode(t, code, kerr.GroupAuthorizationFailed)
				}
				m.commit("orders", 0, 1, "")
				call[*kmsg.SyncGroupResponse](m.rawConn, &kmsg.SyncGroupRequest{Version: 5, Group: "billing", MemberID: m.id, Generation: m.generation})
				time.Sleep(time.Second)
			}
			equal(t, node+": members", len(observer.describe().Members), 0)
		}
	})
}
