package replica

import (
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestMessageIDsArriveWithAnInstalledSnapshot(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		leader, follower := b.lead(0), b.nodes[1]
		key := b.openShard(leader, 0, Opening{})
		publish := func(at *node) (offset uint64, duplicate bool) {
			records, done := wire.RecordsOf(nil), make(chan stream.Result, 1)
			records.Meta = records.Meta.Append(1, wire.Attributes{ID: []byte("a")})
			at.shard(key).Publish(&stream.Publish{Records: records, Done: func(r stream.Result) { done <- r }})
			r := <-done
			testkit.Must(t, r.Err)
			return r.Duplicates.Decode().Locate(r.Offset, 0)
		}
		leader.mustPublish(key, "plain")
		b.settle()
		follower.pause(true)
		original, _ := publish(leader)
		leader.snapshot()
		testkit.Must(t, follower.install(leader))
		follower.pause(false)
		if offset, duplicate := publish(b.lead(1)); !duplicate || offset != original {
			t.Errorf("got offset %d, duplicate %t; want a duplicate of %d", offset, duplicate, original)
		}
		b.checkReplicasEqual(key)
	})
}
