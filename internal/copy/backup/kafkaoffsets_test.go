package backup

import (
	"bytes"
	"math"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func TestRestoredKafkaOffsetsStayWithinTheRecords(t *testing.T) {
	for stored, want := range map[uint64]uint64{3: 3, 10: 10, 11: 10, math.MaxUint64: math.MaxUint64} {
		value := append(bytes.Repeat([]byte{1}, kafkaStampBytes), "metadata"...)
		entries := []shardstate.Change{
			{Table: shardstate.TableKafkaOffsets, Entry: shardstate.Entry{Value: value, Version: stored}},
			{Table: shardstate.TableCommits, Entry: shardstate.Entry{Value: value, Version: stored}},
		}
		resetKafkaOffsets(entries, 10)
		if got := entries[0]; got.Version != want || string(bytes.TrimLeft(got.Value, "\x00")) != "metadata" {
			t.Errorf("offset %d was restored as %+v", stored, got)
		}
		if other := entries[1]; other.Version != stored || other.Value[0] != 1 {
			t.Errorf("another table's entry became %+v", other)
		}
	}
}

func TestRestoresKafkaOffsets(t *testing.T) {
	t.Parallel()
	d, _ := withCommits(t, nil, nil, nil, nil, nil, nil)
	commit := func(stream string, offset int64, term uint64) {
		n := named(stream)
		ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: n.Tenant, Namespace: n.Namespace, Stream: n.Stream}, Group: "g"}
		_, err := d.records.Request(t.Context(), &wire.KafkaOffsetCommit{GroupRef: ref, Offset: offset, Fence: wire.KafkaFence{Term: term}}, nil)
		testkit.Must(t, err)
	}
	commit("orders", 4, 9)
	r := openRepository(t, t.TempDir())
	r.create(d)
	for _, tt := range []struct {
		name           string
		until          time.Time
		committed, lag uint64
	}{{"all", time.Time{}, 4, 2}, {"some", commitEpoch.Add(time.Second), 0, 2}} {
		o := ordersAs(tt.name)
		o.Until = tt.until
		r.restore(d, o)
		list, err := d.ConsumerGroups(t.Context(), admin.ConsumerGroupQuery{Stream: tt.name, Group: "kafka:g"})
		if err != nil || len(list.Groups) != 1 || list.Groups[0].Shards[0].Committed != tt.committed || list.Lag != tt.lag {
			t.Errorf("%s: %+v, %v", tt.name, list, err)
		}
		commit(tt.name, 1, 1) // the restored fence must not reject a lower term
	}
}
