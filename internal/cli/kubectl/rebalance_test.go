package kubectl

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
)

// supportsRebalancing gives the brokers a pinned leader and shard, and a finished rebalance.
func (w *testEnv) supportsRebalancing() {
	c := cluster()
	c.Rebalancing = &admin.Rebalancing{Automatic: true, Request: &admin.RebalanceRequest{ID: 1}}
	c.Groups[1].Pin = "felix-2"
	c.PinnedShards = []admin.PinnedShard{{Name: admin.Name{Tenant: "shop", Namespace: "default", Stream: "images"}, Shard: 1, Node: "felix-2"}}
	c.Brokers[2].MemoryShards, c.Brokers[2].MemoryStreams = 1, []string{"shop/default/ticks"}
	c.Brokers[2].DrainBlocked = []string{"group 1 is blocked: no broker has enough free space"}
	w.Brokers.Set(c, nil, nil)
	w.Brokers.SetRebalance(admin.Rebalance{Rebalancing: *c.Rebalancing, Settled: true})
}

func TestSteeringRequests(t *testing.T) {
	const shard = "/v1/cluster/shards/shop/default/images/1/pin"
	for command, want := range map[string][]string{
		"rebalance":                        {"POST /v1/cluster/rebalance"},
		"rebalance --dry-run":              nil,
		"rebalance --cancel":               {"DELETE /v1/cluster/rebalance"},
		"rebalance --auto off":             {`PATCH /v1/cluster {"auto_rebalance":false}`},
		"add-groups --total 2":             {`PATCH /v1/cluster {"groups":2}`},
		"move-shard images 1 --to felix-2": {"POST " + shard + ` {"to":"felix-2"}`},
		"pin --cache a/b/c 0":              {"POST /v1/cluster/shards/a/b/cache~c/0/pin"},
		"unpin --all":                      {"DELETE /v1/cluster/groups/1/pin", "DELETE " + shard},
		"transfer-leader 0 --to felix-1":   {"POST /v1/cluster/groups/0/pin"},
		"transfer-leader felix-0":          {"POST /v1/cluster/groups/2/pin"},
		"transfer-leader felix-0 --no-pin": {"POST /v1/cluster/groups/2/transfer"},
		"transfer-leader 0":                {"POST /v1/cluster/groups/0/transfer"},
	} {
		t.Run(command, func(t *testing.T) {
			w := newTestEnv(t)
			w.supportsRebalancing()
			w.ok(strings.Fields(command)...)
			if diff := cmp.Diff(want, w.Brokers.Calls(), cmp.Comparer(func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) })); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestSteeringOutput(t *testing.T) {
	w := newTestEnv(t)
	w.fails("a release without rebalancing", "rebalance")
	w.supportsRebalancing()
	w.fails("only one of", "rebalance", "--cancel", "--dry-run")
	w.fails("must be on or off", "rebalance", "--auto", "no")
	w.fails("expected a group number", "pin", "images")
	w.fails("belongs to FelixBroker felix", "pin", "images", "0", "--broker", "other")
	w.fails("no longer pinned to felix-0", "move-shard", "images", "1", "--to", "felix-0")
	w.Brokers.SetRebalance(admin.Rebalance{
		Rebalancing: admin.Rebalancing{Request: &admin.RebalanceRequest{ID: 1}},
		Moves:       []admin.RebalanceMove{{Kind: admin.MoveOfReplica, Group: 2, From: "felix-0", Bytes: 3 << 30, State: admin.MoveBlocked, Problem: "no space"}},
	})
	w.fails("blocked moves", "rebalance")
	w.Brokers.KeepDraining()
	drain := w.run("drain", "felix-2", "--pause", "--timeout", "500ms").stderr
	for text, parts := range map[string][]string{
		w.ok("rebalance", "--dry-run"):               {"replica of group 2", "3 GiB", "no space"},
		w.ok("rebalance", "--dry-run", "-o", "json"): {`"bytes": 3221225472`},
		w.ok("unpin", "0"):                           {"leader of group 0 was not pinned"},
		w.ok("status"):                               {"automatic rebalancing: on", "leader of group 1 is pinned to felix-2", "drain of felix-2: group 1 is blocked"},
		drain:                                        {"discards the records in 1 Memory shard of shop/default/ticks"},
	} {
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("%q is missing in\n%s", part, text)
			}
		}
	}
}

func TestAutoRebalanceWarnsIfTheSpecOverridesIt(t *testing.T) {
	w := newTestEnv(t)
	w.supportsRebalancing()
	b := w.broker()
	b.Spec.AutoRebalance = new(true)
	w.put(b)
	for value, warns := range map[string]bool{"off": true, "on": false} {
		if got := w.run("rebalance", "--auto", value).stderr; strings.Contains(got, "spec.autoRebalance") != warns {
			t.Errorf("--auto %s: %q", value, got)
		}
	}
}

func TestRetriedChangeKeepsItsRequestID(t *testing.T) {
	w := newTestEnv(t)
	w.supportsRebalancing()
	for _, command := range []string{
		"rebalance", "rebalance --cancel", "rebalance --auto off", "add-groups --total 2", "move-shard images 1 --to felix-2",
		"pin 1", "unpin 1", "pin images 1", "unpin images 1", "transfer-leader 0", "transfer-leader 0 --to felix-1",
		"finalize", "drain felix-2 --pause", "drain felix-2 --undo",
	} {
		if command == "finalize" {
			w.awaitsFinalization()
		}
		earlier := w.Brokers.RequestIDs()
		w.Brokers.FailNextChange()
		w.ok(strings.Fields(command)...)
		switch ids := w.Brokers.RequestIDs()[len(earlier):]; {
		case len(ids) != 2:
			t.Errorf("%s: got %d attempts, want 2", command, len(ids))
		case ids[0] == "" || ids[0] != ids[1]:
			t.Errorf("%s: got the request IDs %q, want one ID twice", command, ids)
		case slices.Contains(earlier, ids[0]):
			t.Errorf("%s: got the request ID of an earlier command, want a new one", command)
		}
	}
}
