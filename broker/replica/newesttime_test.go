package replica

import (
	"testing"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs/faultfs"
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

func TestInterruptedInstallStoresTheNewestTime(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"connection", "disk"} {
		testkit.Simulate(t, func(t *testing.T) {
			s := newKeyedShard(t)
			leader, absent := s.nodes[0], s.nodes[2]
			s.key = s.openShard(leader, 1, Opening{Spec: spec(testSpec{MaxAge: time.Hour})})
			s.settle()
			absent.snapshot()
			absent.pause(true)
			s.write("old")
			want := s.logOf(leader).Stats().NewestMicros
			leader.snapshot()
			s.clockOffset.Store(int64(2 * time.Hour))
			leader.g.proposeTrims()
			s.settle(s.nodes[:2]...)
			if s.dials.Store(1); fault == "connection" {
				s.cutAfter.Store(1)
			} else {
				absent.fs.Inject(faultfs.Fault{Op: faultfs.OpRename, Name: faultfs.HasSuffix("newest.tmp"), Times: -1})
			}
			if err := absent.install(leader); err == nil {
				t.Fatalf("install with a failing %s: got success, want an error", fault)
			}
			absent.stop()
			absent.fs.Heal()
			s.cutAfter.Store(0)
			s.dials.Store(1)
			absent.open()
			testkit.Must(t, absent.install(leader))
			if got := s.logOf(absent).Stats().NewestMicros; got != want {
				t.Errorf("newest time after the %s failed: got %d, want %d", fault, got, want)
			}
		})
	}
}
