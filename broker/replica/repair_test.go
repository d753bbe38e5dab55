package replica

import (
	"bytes"
	"fmt"
	"math"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// corruptReplica corrupts the last replica while it cannot reach its peers. A restart or a reader finds the corruption.
// The function that it returns reports whether the corrupt segment still has all its records.
func (s *keyedShard) corruptReplica(restart bool) (k *node, retained func() bool) {
	k = s.nodes[2]
	for i := range 8 {
		s.write(fmt.Sprint(i))
		s.settle()
		k.snapshot()
	}
	s.dials.Store(0)
	if corruptSegment(s.t, k, s.key, 0, 700); restart {
		k.stop()
		k.open()
	}
	if _, err := k.g.Records(s.key, 1, 1); !isCorruption(k.g.find(s.key).repairCause()) {
		s.t.Fatalf("read of a corrupt record: got %v and no repair, want a repair", err)
	}
	synctest.Wait()
	read := func() []byte {
		b, _ := vfs.ReadFile(k.fs, path.Join(shardPath(s.key), "00000000000000000000.log"))
		return bytes.TrimRight(b, "\x00")
	}
	before := read()
	return k, func() bool { return len(before) > 0 && bytes.Equal(read(), before) }
}

func TestCorruptLogSurvivesAFailedRepair(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		testkit.Simulate(t, func(t *testing.T) {
			s := newKeyedShard(t)
			k, retained := s.corruptReplica(restart)
			s.cutAfter.Store(1000)
			s.dials.Store(1)
			if err := k.g.repairOne(k.g.find(s.key)); err == nil || !retained() {
				t.Fatalf("repair that loses its sources: got %v and retained %t, want an error and true", err, retained())
			}
			s.dials.Store(1)
			s.noSpace.Store(true)
			if err := k.g.repairOne(k.g.find(s.key)); err == nil || !strings.Contains(err.Error(), "lacks space") || !retained() {
				t.Fatalf("repair without space or a majority: got %v and retained %t, want an error about space and true", err, retained())
			}
			s.dials.Store(math.MaxInt64)
			s.checkTable(k)
		})
	}
}

func TestRepairWithoutSpaceKeepsRecordsThatPeersCannotRead(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newKeyedShard(t)
		k, retained := s.corruptReplica(false)
		for _, peer := range s.nodes[:2] {
			corruptSegment(t, peer, s.key, 0, 2500)
		}
		s.noSpace.Store(true)
		s.dials.Store(math.MaxInt64)
		if err := k.g.repairOne(k.g.find(s.key)); err == nil || !retained() {
			t.Errorf("repair from corrupt peers: got %v and retained %t, want an error and true", err, retained())
		}
	})
}

// The disk fails at each step of a repair in turn. The replica then loses power and restarts without its peers.
func TestCorruptLogIsReplacedAtomically(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		for _, op := range []faultfs.Op{faultfs.OpWrite, faultfs.OpDatasync, faultfs.OpRename, faultfs.OpRemove, faultfs.OpSyncDir} {
			for skip, failed := 0, true; failed && !t.Failed(); skip++ {
				testkit.Simulate(t, func(t *testing.T) {
					s := newKeyedShard(t)
					k, retained := s.corruptReplica(restart)
					k.fs.Inject(faultfs.Fault{Op: op, Skip: skip, Times: -1})
					s.dials.Store(1)
					failed = k.g.repairOne(k.g.find(s.key)) != nil
					image := k.fs.CrashImage(faultfs.Random, testkit.Seed(t))
					k.fs.Heal()
					k.stop()
					k.fs = image
					if k.open(); !failed || !retained() {
						s.checkTable(k)
					}
				})
			}
		}
	}
}
