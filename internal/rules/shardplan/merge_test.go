package shardplan

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/wire"
)

// The placement is Unknown, as for a stream that lost its routing before format version 9.
func TestMergeAfterAnAddition(t *testing.T) {
	const added = 1 << 40
	var keys [2][]byte // by their shard of two
	for i := range 20 {
		key := fmt.Append(nil, i)
		keys[wire.ShardOf(key, true, 2, wire.RoutingModulo)] = key
	}
	record := func(key int, micros int64, kafka bool) wire.Attributes {
		return wire.Attributes{Keyed: true, Key: keys[key], TimeMicros: added + micros, HasProducerTime: kafka}
	}
	l := Layout{Shards: 2, Epoch: 2, History: wire.ShardHistory{{From: 1, To: 2, TimeMicros: added, Tails: []uint64{0}, Sealed: true}}}
	for _, c := range []struct {
		name   string
		shards [2][]wire.Attributes
		want   string // the times
	}{
		{"a late record behind another key", [2][]wire.Attributes{{record(0, 2, false), record(1, 3, false)}, {record(1, 1, false)}}, "231"},
		{"a Kafka write before a native one", [2][]wire.Attributes{{record(0, 2, false)}, {record(0, 1, true)}}, "12"},
		{"a late Kafka write", [2][]wire.Attributes{{record(1, 2, true)}, {record(1, 1, false)}}, "12"},
	} {
		got, m := "", l.NewMerge(2)
		for shard, ok := m.Next(); ok; shard, ok = m.Next() {
			if rest := c.shards[shard]; len(rest) == 0 {
				m.Finish()
			} else if m.Admit(m.Ticket(0, &rest[0])) {
				got, c.shards[shard] = got+fmt.Sprint(rest[0].TimeMicros-added), rest[1:]
			}
		}
		if got != c.want {
			t.Errorf("merge %s: got %s, want %s", c.name, got, c.want)
		}
	}
}
