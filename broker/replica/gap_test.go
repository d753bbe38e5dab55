package replica

import (
	"net"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/testkit"
)

func TestCatchingUpAfterTrimIntoGap(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a, f := b.lead(0), b.nodes[2]
		key := b.openShard(a, 0, Opening{})
		b.settle()
		f.pause(true)
		end, err := a.g.Import(t.Context(), key, stream.Import{SkipTo: seglog.MinGapEnd})
		testkit.Must(t, err)
		_, err = a.shard(key).Trim(t.Context(), stream.Trim{Before: 5, Unconditional: true})
		testkit.Must(t, err)
		a.mustPublish(key, "retained")
		a.snapshot()
		testkit.Must(t, f.install(a))
		if got := f.shard(key).Oldest(); got != end {
			t.Errorf("the follower's oldest offset is %d, want %d", got, end)
		}
		f.pause(false)
		b.lead(2).mustPublish(key, "last")
		b.checkReplicasEqual(key)
	})
}

// Release 0.2.0 reports an oldest offset inside a gap, and sends the whole gap record.
func TestFetchStartsAfterTrimmedGap(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 2, nil)
		a := b.lead(0)
		s := a.g.find(b.openShard(a, 0, Opening{}))
		gap := seglog.GapRecord(0, seglog.MinGapEnd, 0)
		local, remote := net.Pipe()
		defer local.Close()
		go func() {
			if _, err := readRequest(remote); err == nil {
				_, _ = remote.Write((&page{status: statusOK, oldest: 5, next: gap.Next(), records: []seglog.Record{gap}}).append(nil))
			}
		}()
		s.mu.Lock()
		defer s.mu.Unlock()
		f := backfill{s: s, upTo: gap.Next(), oldest: 5}
		if err := f.fetchFrom(t.Context(), "b", local); err != nil || !f.done() {
			t.Errorf("the log ends at %d: %v", s.log.Next(), err)
		}
	})
}
