package kubectl

import (
	"strings"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestStreamsShowsOtherNamespacesData(t *testing.T) {
	w := newTestEnv(t)
	w.Brokers.Set(cluster(), []admin.Stream{{
		Spec:   admin.StreamSpec{Name: admin.Name{Tenant: "team-b", Namespace: "default", Stream: "orders"}, Durability: "Quorum"},
		Shards: []admin.Shard{{LogBytes: 1 << 20}, {LogBytes: 2 << 20}},
	}}, nil)
	elsewhere := stream("moved") // it names a stream of another namespace's FelixBroker felix
	elsewhere.Spec.BrokerRef.Namespace, elsewhere.Spec.Tenant, elsewhere.Spec.StreamName = "platform", "team-b", "orders"
	w.put(elsewhere)
	for command, want := range map[string]string{
		"streams":               "team-b/default/orders stream Quorum 2 3 MiB felix",
		"streams felix -o json": `"unmanaged": [ { "name": "team-b/default/orders"`,
	} {
		if got := strings.Join(strings.Fields(w.ok(strings.Fields(command)...)), " "); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q in it", command, got, want)
		}
	}
	w.Deny("get secrets")
	if r := w.run("streams"); r.status != 0 || !strings.Contains(r.stderr, "not shown: missing permission to get secrets") {
		t.Errorf("streams without access to the brokers: got %+v, want success and a warning", r)
	}
}

func TestStreamsDoesNotShowUnreportedShardsAsEmpty(t *testing.T) {
	w := newTestEnv(t)
	stored := func(name string, shards ...admin.Shard) admin.Stream {
		spec := admin.StreamSpec{Name: admin.Name{Tenant: "team-b", Namespace: "default", Stream: name}, Durability: "Durable"}
		return admin.Stream{Spec: spec, Shards: shards}
	}
	unreported := admin.Shard{Error: "down"}
	w.Brokers.Set(cluster(), []admin.Stream{stored("down", unreported), stored("half", admin.Shard{LogBytes: 1 << 20}, unreported)}, nil)
	managed := stream("managed")
	managed.Status.Bytes, managed.Status.ShardSummary = nil, &v1alpha1.ShardSummary{Total: 9}
	w.put(managed)
	for command, wants := range map[string][]string{
		"streams":         {"down stream Durable 1 unknown felix", "half stream Durable 2 1 MiB+ felix", " 9 0 0 unknown "},
		"streams -o json": {`"bytes": 1048576, "partial": true`},
	} {
		got := strings.Join(strings.Fields(w.ok(strings.Fields(command)...)), " ")
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q in it", command, got, want)
			}
		}
	}
}
