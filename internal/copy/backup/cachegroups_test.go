package backup

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestRestoredCacheReportsTheOffsetsOfGroups(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	d.fillCache(1, 1)
	d.consume("orders", "g", 2)
	orders := named("orders")
	ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: orders.Tenant, Namespace: orders.Namespace, Stream: orders.Stream}, Group: "k"}
	_, err := d.records.Request(t.Context(), &wire.KafkaOffsetCommit{GroupRef: ref, Offset: 4, Fence: wire.KafkaFence{Term: 1}}, nil)
	testkit.Must(t, err)
	r.create(d)
	d.consume("orders", "g", 3)

	got := r.restore(d, RestoreOptions{Streams: []admin.Name{named("cache~c")}, As: named("cache~copy")}).Streams[0].Warnings
	want := []string{
		`group "g" of stream ` + orders.String() + " was at offset 2 of shard 0",
		`group "kafka:k" of stream ` + orders.String() + " was at offset 4 of shard 0",
	}
	if len(got) == 0 || !slices.Equal(got[1:], want) {
		t.Errorf("restore of a cache: got the warnings %q, want advice and %q", got, want)
	}

	for _, s := range r.restore(deploy(t, 1), RestoreOptions{}).Streams {
		if len(s.Warnings) > 0 {
			t.Errorf("restore of %s together with the groups: got the warnings %q, want none", s.Name, s.Warnings)
		}
	}
}
