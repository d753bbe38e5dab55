package featuretable

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func selectRecords(records []record, keep func(record) bool) []record {
	return slices.DeleteFunc(slices.Clone(records), func(r record) bool { return !keep(r) })
}

// checkKeyed opens subscriptions to a key and to a prefix, at the oldest and at the last matching record.
func (v *view) checkKeyed(shard uint32, records []record) {
	key := keyFor(shard, uint32(len(v.shards)))
	for _, c := range []struct {
		filter client.KeyFilter
		want   []record
	}{
		{client.Keys(key), selectRecords(records, func(r record) bool { return r.key == key })},
		{client.KeyPrefixes("key-2"), selectRecords(records, func(r record) bool { return strings.HasPrefix(r.key, "key-2") })},
	} {
		v.wantKeyed(client.SubscribeConfig{Shard: shard, Keys: c.filter, Start: client.Earliest()}, c.want)
		v.wantKeyed(client.SubscribeConfig{Shard: shard, Keys: c.filter, Start: client.Last(1)}, c.want[max(len(c.want)-1, 0):])
	}
}

// wantKeyed reads a subscription until its position reaches the end that it announces.
func (v *view) wantKeyed(cfg client.SubscribeConfig, want []record) {
	v.Helper()
	ctx, reached := context.WithCancel(v.ctx())
	defer reached()
	var end uint64
	cfg.OnPosition = func(position uint64) {
		if position >= end {
			reached()
		}
	}
	sub, err := v.client.Subscribe(v.ctx(), v.stream, cfg)
	testkit.Must(v, err)
	defer sub.Close()
	var got []record
	end = sub.LiveOffset()
	for next := sub.StartOffset(); next < end; {
		e, err := sub.Next(ctx)
		if errors.Is(err, context.Canceled) {
			break
		}
		if err != nil || e.Gap > 0 {
			v.Fatalf("shard %d after %v: gap %d, error %v", cfg.Shard, got, e.Gap, err)
		}
		got, next = append(got, recordOf(e)), e.Offset+1
	}
	v.wantRecords(cfg.Shard, got, want)
}

// keyedSubscriptions has new subscriptions, and one that stays open.
func keyedSubscriptions(v *view) []cell {
	key := keyFor(0, initialShards)
	open := v.followWith(client.SubscribeConfig{Keys: client.Keys(key), Start: client.Earliest()})
	continues := func() {
		want := selectRecords(v.since(0, open.next), func(r record) bool { return r.key == key })
		v.wantRecords(0, receive(open.records, len(want)), want)
		if len(want) > 0 {
			open.next = want[len(want)-1].Offset + 1
		}
		v.eachShard(v.checkKeyed)
	}
	continues()
	ends := func() {
		for _, r := range receive(open.records, cap(open.records)) {
			if r.Offset > v.gone[0][len(v.gone[0])-1].Offset {
				v.Errorf("received %v of the new stream", r)
			}
		}
		if !errors.Is(open.err, io.EOF) {
			v.Errorf("the open subscription ended with %v, want EOF", open.err)
		}
		v.eachShard(v.checkKeyed)
	}
	return []cell{
		on(continues, trim, ageLimit, sizeLimit, addShards, failover, drain),
		on(ends, recreate, recreateMore, recreateFewer, restore, trimInGap),
	}
}
