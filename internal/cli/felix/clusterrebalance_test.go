package felix

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
)

var ordersName = admin.Name{Tenant: "system", Namespace: "default", Stream: "orders"}

func clusterWithPins() admin.ClusterStatus {
	st := healthyCluster()
	st.Rebalancing, st.Groups[0].Pin = &admin.Rebalancing{}, "a"
	st.PinnedShards = []admin.PinnedShard{{Name: ordersName, Shard: 2, Node: "b"}}
	st.Brokers[0].Usage = &admin.BrokerUsage{IngressRate: 3 << 20, DiskFree: 1 << 30, DiskTotal: 8 << 30}
	return st
}

func TestClusterRebalance(t *testing.T) {
	running := admin.Rebalance{
		Rebalancing: admin.Rebalancing{Automatic: true, Request: &admin.RebalanceRequest{ID: 1, Active: true}}, Ratio: 2.6, PlannedRatio: 1.1,
		Moves: []admin.RebalanceMove{
			{Kind: admin.MoveOfShard, Stream: ordersName, Shard: 2, From: "a", To: "b", Bytes: 3 << 30, CopiedBytes: 1 << 30, State: admin.MoveRunning},
			{Kind: admin.MoveOfReplica, Group: 1, From: "a", Bytes: 9 << 30, State: admin.MoveBlocked, Problem: "no space"},
		},
		Limits: []admin.RebalanceLimit{{Kind: admin.LimitHotShard, Message: "one shard is hot"}},
	}
	f := newFakeAdmin(t, clusterWithPins())
	f.plans = []admin.Rebalance{running}
	out, _ := f.run(t, 0, "cluster", "rebalance", "--dry-run")
	wantContains(t, out, "shard 2 of system/default/orders", "1 GiB of 3 GiB", "replica of group 1", "no space", "2.60 times", "1.10 times", "limit: one shard is hot")
	out, _ = f.run(t, 0, "cluster", "rebalance", "--status", "-o", "json")
	wantContains(t, out, `"copied_bytes": 1073741824`)
	if len(f.requests) > 0 {
		t.Fatalf("reading the plan sent %q", f.requests)
	}

	ended := admin.Rebalance{Rebalancing: admin.Rebalancing{Request: &admin.RebalanceRequest{ID: 1}}}
	f.plans = []admin.Rebalance{running, ended}
	out, errs := f.run(t, 0, "cluster", "rebalance")
	wantContains(t, out, "no moves")
	wantContains(t, errs, "moves: 1 running, 1 blocked; 2 GiB to copy; replica of group 1: no space")
	f.plans[0].Moves = running.Moves[1:]
	_, errs = f.run(t, 1, "cluster", "rebalance")
	wantContains(t, errs, "blocked moves")
	ended.Request.Cancelled = true
	_, errs = f.run(t, 1, "cluster", "rebalance")
	wantContains(t, errs, "was cancelled")
}

func TestClusterSteeringCommands(t *testing.T) {
	const shard = "/v1/cluster/shards/system/default/orders/2/pin"
	for _, tc := range []struct {
		args   string
		status int
		asked  string
		out    string
	}{
		{"rebalance --cancel", 0, "DELETE /v1/cluster/rebalance", "no rebalance was running\nautomatic rebalancing: off"},
		{"rebalance --auto off -o json", 0, "PATCH /v1/cluster", `"automatic": false`},
		{"move-shard orders 2 --to b", 0, "POST " + shard + "  b", "is on b and pinned there"},
		{"move-shard orders 2 --to c", 1, "POST " + shard + "  c", "no longer pinned to c"},
		{"pin --cache shop/carts 0", 0, "POST /v1/cluster/shards/system/shop/cache~carts/0/pin", "pinned shard 0 of cache system/shop/carts"},
		{"unpin --all", 0, "DELETE /v1/cluster/groups/1/pin, DELETE " + shard, "unpinned leader of group 1"},
		{"unpin 1", 0, "DELETE /v1/cluster/groups/1/pin", "unpinned leader of group 1"},
		{"unpin 0", 0, "DELETE /v1/cluster/groups/0/pin", "leader of group 0 was not pinned"},
		{"add-groups --total 1", 0, "PATCH /v1/cluster", "the cluster has 1 group"},
		{"status", 0, "", "1 GiB of 8 GiB"},
		{"status", 0, "", "leader of group 1"},
		{"rebalance --cancel --dry-run", 2, "", "only one of"},
		{"rebalance --auto maybe", 2, "", "maybe"},
		{"move-shard orders 2", 2, "", "--to is required"},
		{"move-shard orders x --to b", 2, "", "expected a number"},
		{"pin orders", 2, "", "a stream and a shard number"},
		{"unpin", 2, "", "--all"},
		{"add-groups", 2, "", "--total is required"},
	} {
		t.Run(tc.args, func(t *testing.T) {
			f := newFakeAdmin(t, clusterWithPins())
			out, errs := f.run(t, tc.status, strings.Fields("cluster "+tc.args)...)
			wantContains(t, out+errs, tc.out)
			if got := strings.Join(f.requests, ", "); got != tc.asked {
				t.Errorf("asked %q, want %q", got, tc.asked)
			}
		})
	}
}

func TestTransferWarnsIfItCannotPin(t *testing.T) {
	for _, refusal := range []*admin.Error{
		{Code: admin.CodeRefused, Retry: admin.RetryFatal, Detail: &admin.Detail{Reason: admin.ReasonNotFinalized}},
		{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: "no such path"},
	} {
		f := newFakeAdmin(t, healthyCluster())
		f.pinErr = refusal
		_, errs := f.run(t, 0, "cluster", "transfer", "1", "b")
		wantContains(t, errs, "will return the group to its preferred leader")
		wantContains(t, strings.Join(f.requests, ", "), "POST /v1/cluster/groups/1/transfer  b")
	}
}

func TestDrainWarnsOfMemoryShardsAndBlockedMoves(t *testing.T) {
	before, drained := healthyCluster(), healthyCluster()
	before.Brokers[2].MemoryShards, before.Brokers[2].MemoryStreams = 2, []string{"t/n/ticks"}
	before.Brokers[2].DrainBlocked = []string{"group 1 is blocked: no space"}
	drained.Brokers[2].Replicas = 0
	_, errs := newFakeAdmin(t, before, before, drained).run(t, 0, "cluster", "drain", "c")
	const want = drainWarning + "warning: draining c discards the records in 2 Memory shards of t/n/ticks\nc still has 1 replica; group 1 is blocked: no space\n"
	if errs != want {
		t.Errorf("got\n%swant\n%s", errs, want)
	}
}

func TestShardMoveIgnoresAnOlderStatus(t *testing.T) {
	moving, stale, moved := clusterWithPins(), healthyCluster(), clusterWithPins()
	moving.Moves = []admin.ClusterMove{{Name: ordersName, Shard: 2, From: "a", To: "b"}}
	moving.Index, stale.Index, moved.Index = 2, 1, 3
	out, _ := newFakeAdmin(t, moving, stale, moved).run(t, 0, "cluster", "move-shard", "orders", "2", "--to", "b")
	wantContains(t, out, "is on b and pinned there")
}
