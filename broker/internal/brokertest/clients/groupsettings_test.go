package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func groupOnShard(group string, shard uint32) wire.GroupRef {
	name := brokertest.Named("s")
	return wire.GroupRef{StreamRef: wire.StreamRef{TenantID: name.Tenant, Namespace: name.Namespace, Stream: name.Stream}, Group: group, Shard: shard}
}

func groupResponse[M wire.Message](t *testing.T, n *simcluster.Node, m wire.ShardRequest) M {
	t.Helper()
	response, err := parts.Of(n.Broker()).GroupRequest(t.Context(), m)
	typed, ok := response.(M)
	if err != nil || !ok {
		t.Fatalf("%s: %T, %v", m.MessageType(), response, err)
	}
	return typed
}

func publishToAllShards(t *testing.T, n *simcluster.Node) {
	t.Helper()
	c := n.Client()
	for key := range 30 {
		_, err := c.Publish(t.Context(), brokertest.StreamOf("s"), client.Message{Key: fmt.Append(nil, key)})
		testkit.Must(t, err)
	}
}

func TestRepeatedGroupCreationStartsEveryShardAtLatest(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, n := t.Context(), brokertest.NewCluster(t).AddStandalone("core").Start()
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 2})
		publishToAllShards(t, n)
		// Shard 1 has no capacity for the group, so the first request creates it only on shard 0.
		for i := range 256 {
			groupResponse[*wire.GroupPosition](t, n, &wire.GroupSeek{GroupRef: groupOnShard(fmt.Sprint(i), 1), Start: wire.Start{Kind: wire.StartEarliest}})
		}
		latest := admin.GroupConfig{Start: "latest"}
		if _, err := n.Admin().ApplyGroup(ctx, brokertest.Named("s"), "g", latest); err == nil {
			t.Fatal("the group was created on a full shard")
		}
		groupResponse[*wire.GroupDeleted](t, n, &wire.GroupDelete{GroupRef: groupOnShard("0", 1)})
		_, err := n.Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
		testkit.Must(t, err)
		publishToAllShards(t, n)
		_, err = n.Admin().ApplyGroup(ctx, brokertest.Named("s"), "g", latest)
		testkit.Must(t, err)
		if info := groupResponse[*wire.GroupInfo](t, n, &wire.GroupDescribe{GroupRef: groupOnShard("g", 1)}); info.Committed == nil || info.Lag != 0 {
			t.Errorf("shard 1: %+v, want no lag", info)
		}
		if info := groupResponse[*wire.GroupInfo](t, n, &wire.GroupDescribe{GroupRef: groupOnShard("g", 2)}); info.Lag == 0 || info.Lag != info.Tail {
			t.Errorf("the added shard: %+v, want all its records as lag", info)
		}
	})
}

func TestGroupExistsOnAddedShardBeforeItsFirstPoll(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, n := t.Context(), simcluster.Start(t, 3).Members()[0]
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		testkit.Retry(t, "the group is created", 20*time.Millisecond, func(ctx context.Context) error {
			_, err := n.Admin().ApplyGroup(ctx, brokertest.Named("s"), "g", admin.GroupConfig{GroupPolicy: admin.GroupPolicy{MaxAttempts: 7}})
			return err
		})
		_, err := n.Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		time.Sleep(time.Second)
		publishToAllShards(t, n)

		info := groupResponse[*wire.GroupInfo](t, n, &wire.GroupDescribe{GroupRef: groupOnShard("g", 1)})
		if info.Committed != nil || info.Lag == 0 || info.Lost != 0 || info.Policy == nil || info.Policy.MaxAttempts != 7 {
			t.Errorf("before the first poll: %+v", info)
		}
		seek := func(group string, shard uint32) *wire.GroupSeek {
			return &wire.GroupSeek{GroupRef: groupOnShard(group, shard), Start: wire.Start{Kind: wire.StartLatest}, MustExist: true}
		}
		for shard := range uint32(2) {
			_, err := parts.Of(n.Broker()).GroupRequest(ctx, seek("missing", shard))
			if e, ok := errors.AsType[*stream.Error](err); !ok || e.Reason != wire.ReasonGroupNotFound {
				t.Errorf("seek of a missing group on shard %d: %v", shard, err)
			}
		}
		groupResponse[*wire.GroupPosition](t, n, seek("g", 1))
		info = groupResponse[*wire.GroupInfo](t, n, &wire.GroupDescribe{GroupRef: groupOnShard("g", 1)})
		if info.Committed == nil || info.Lag != 0 || info.Policy.MaxAttempts != 7 {
			t.Errorf("after the seek: %+v", info)
		}
	})
}

func TestGroupPoliciesRequireFinalization(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core")
		brokertest.MarkBaseline(t, n)
		brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		brokertest.PublishNumbers(t, n.Client(), "s", 0, 1)
		brokertest.PollFor(t, n.Client().Group(brokertest.StreamOf("s"), "g"), 0)
		ref := groupOnShard("g", 0)
		for _, m := range []wire.ShardRequest{
			&wire.GroupConfigure{GroupRef: ref, Mode: wire.GroupApply, Ordered: new(true)},
			&wire.GroupDeadLetter{GroupRef: ref, Reason: "invalid"},
			&wire.GroupDeadLetterRead{GroupRef: ref},
			&wire.GroupResolve{GroupRef: ref, Action: wire.GroupResolveRedrive, All: true},
			&wire.GroupSettle{GroupRef: ref, Ranges: []wire.GroupRange{{Action: wire.GroupActionGiveUp, Count: 1, Attempts: 1}}},
		} {
			_, err := parts.Of(n.Broker()).GroupRequest(t.Context(), m)
			if e, ok := errors.AsType[*stream.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled {
				t.Errorf("%s: %v", m.MessageType(), err)
			}
		}
		if info := groupResponse[*wire.GroupInfo](t, n, &wire.GroupDescribe{GroupRef: ref}); info.Policy != nil || info.InFlight != 1 || info.DeadLetters != 0 {
			t.Errorf("the rejected requests changed the group: %+v", info)
		}
	})
}

func TestLossIsReportedOnceToAPollThatWasNotCancelled(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core").Start()
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		brokertest.PublishNumbers(t, n.Client(), "s", 0, 5)
		_, err := n.Admin().ApplyGroup(t.Context(), brokertest.Named("s"), "g", admin.GroupConfig{})
		testkit.Must(t, err)
		_, err = n.Client().Trim(t.Context(), brokertest.StreamOf("s"), client.Trim{Before: 3})
		testkit.Must(t, err)
		poll := &wire.GroupPoll{GroupRef: groupOnShard("g", 0), MaxRecords: 1}
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = parts.Of(n.Broker()).GroupRequest(cancelled, poll)
		testkit.Must(t, err)
		for _, want := range []uint64{3, 0} {
			if got := groupResponse[*wire.GroupRecords](t, n, poll); got.Lost != want || len(got.Records) != 1 {
				t.Errorf("got %+v, want one record and a loss of %d", got, want)
			}
		}
	})
}

func TestRestoringGroupPoliciesRequiresFinalization(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core")
		brokertest.MarkBaseline(t, n)
		brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		st, err := n.Admin().Stream(t.Context(), brokertest.Named("s"))
		testkit.Must(t, err)
		page := shardstate.AppendChanges(nil, shardstate.Change{Table: shardstate.TableGroups, Key: "g", Entry: shardstate.Entry{Value: []byte{2}}})
		_, err = n.Admin().ImportState(t.Context(), admin.ShardRef{Name: brokertest.Named("s"), Incarnation: st.Incarnation}, page)
		if err == nil || !strings.Contains(err.Error(), "finalize") {
			t.Errorf("got %v", err)
		}
	})
}
