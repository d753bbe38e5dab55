package replica

import (
	"testing"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/testkit"
)

// One follower restarts with the emptied log, and the other never had its records. The clock then steps back.
func TestReplicasOfAnEmptiedShardAgreeOnTimes(t *testing.T) {
	t.Parallel()
	for _, snapshotHasTrim := range []bool{false, true} {
		testkit.Simulate(t, func(t *testing.T) {
			b := newFixture(t, 3, nil)
			leader, restarted, absent := b.lead(0), b.nodes[1], b.nodes[2]
			key := b.openShard(leader, 0, Opening{Spec: spec(testSpec{MaxAge: time.Hour})})
			empty := leader.shard(key).Info().LogBytes
			absent.pause(true)
			b.clockOffset.Store(int64(time.Hour))
			leader.mustPublish(key, "old")
			want := leader.g.find(key).log.Stats().NewestMicros
			leader.snapshot()
			b.clockOffset.Store(int64(3 * time.Hour))
			leader.g.proposeTrims()
			b.settle(leader, restarted)
			restarted.awaitLogBytes(t, key, empty)
			if snapshotHasTrim {
				leader.snapshot()
			}
			testkit.Must(t, absent.install(leader))
			absent.pause(false)
			b.settle()
			for _, k := range b.nodes[1:] {
				k.snapshot()
				k.stop()
				k.open()
			}
			b.clockOffset.Store(0)
			offset := leader.mustPublish(key, "new")
			b.settle()
			for _, k := range b.nodes {
				if got, err := k.g.Records(key, offset, 1); err != nil || got[0].TimeMicros != want {
					t.Errorf("record of %s: got %+v and %v, want the time %d", k.name, got, err, want)
				}
			}
		})
	}
}

func TestPlaceholderFormat(t *testing.T) {
	t.Parallel()
	p := page{oldest: 7, next: 7}
	p.addPlaceholder(7, &seglog.Stats{Next: 7, NewestMicros: 100})
	golden(t, "fetch-emptied", p.append(nil))
}
