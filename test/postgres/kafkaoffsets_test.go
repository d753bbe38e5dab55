package postgres

import (
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestBrokersShareKafkaOffsets(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	first, second := startBroker(t), startBroker(t)
	first.create(d)
	second.create(d)
	exec(t, d.connect(), "SELECT felix.append('orders', 'x') FROM generate_series(1, 10)")
	name := nameOf(orders)
	ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: name.Tenant, Namespace: name.Namespace, Stream: name.Stream}, Group: "g"}
	commit := func(b *testBroker, offset int64) {
		_, err := b.client.Request(ctx, &wire.KafkaOffsetCommit{GroupRef: ref, Offset: offset}, nil)
		testkit.Must(t, err)
	}
	commit(first, 4)
	commit(second, -1)
	commit(first, 4) // equals the first broker's cached state, but not the database's
	second.restart()
	response, err := second.client.Request(ctx, &wire.KafkaOffsetFetch{GroupRef: ref}, nil)
	if r, ok := response.(*wire.KafkaOffsets); !ok || len(r.Offsets) != 1 || r.Offsets[0].Offset != 4 {
		t.Errorf("offsets: %+v, %v", response, err)
	}
}
