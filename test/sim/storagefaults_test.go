package sim

import (
	"context"
	"strings"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// replacementSteps are the file operations of a pass that merges segments, in order.
var replacementSteps = []struct {
	what   string
	op     faultfs.Op
	suffix string
}{
	{"create the replacement", faultfs.OpOpen, "compacted.tmp"},
	{"write the replacement", faultfs.OpWrite, "compacted.tmp"},
	{"sync the replacement", faultfs.OpDatasync, "compacted.tmp"},
	{"delete the old index", faultfs.OpRemove, ".idx"},
	{"sync the index's deletion", faultfs.OpSyncDir, "/0"},
	{"rename the replacement", faultfs.OpRename, ".log"},
	{"sync the rename", faultfs.OpSyncDir, "/0"},
	{"delete a merged segment", faultfs.OpRemove, ".log"},
	{"sync the segment's deletion", faultfs.OpSyncDir, "/0"},
	{"store the marks", faultfs.OpRename, "compaction.mark"},
	{"sync the marks", faultfs.OpSyncDir, "/0"},
}

// aimAtCompaction applies a fault that a random schedule would rarely produce. The brokers must be in sync.
func (s *storage) aimAtCompaction() {
	if !s.model.compacts || !s.finalized.Load() {
		return
	}
	var replicas []string
	s.within(syncLimit, "find the replicas", func(ctx context.Context) error {
		shard, err := s.shard(ctx)
		replicas = shard.Replicas
		return err
	})
	pick(s.run, s.strikeReplacement, s.strikeReplacement, s.outlastTombstones)(s.c.Node(pick(s.run, replicas...)))
}

// strikeReplacement cuts a replica's power immediately before one of the replacement steps.
func (s *storage) strikeReplacement(n *simcluster.Node) {
	last, restart := s.rand.IntN(len(replacementSteps)), s.oneIn(2)
	var reached <-chan string
	next := 0 // guarded by the disk's mutex
	for i, step := range replacementSteps[:last+1] {
		entered, release := n.Disk().Hold(step.op, func(path string) bool {
			if i != next || !strings.HasPrefix(path, s.shardDir) || !strings.HasSuffix(path, step.suffix) {
				return false
			}
			next++
			return i == last
		})
		defer release()
		reached = entered
	}
	select {
	case <-reached:
	case <-time.After(2 * aimLimit):
		return
	}
	s.logf("strike before %s can %s", n.Name, replacementSteps[last].what)
	s.applyFault("power off", n, powerOff)
	_, err := s.scan(n) // the next pass could hide a revived value
	if testkit.Must(s.t, err); restart {
		s.heal(0)
	}
}

// outlastTombstones keeps a replica away until the others have removed tombstones that it never received.
func (s *storage) outlastTombstones(n *simcluster.Node) {
	s.logf("keep %s away beyond the tombstone lifetime", n.Name)
	s.hit(n, pick(s.run, "kill", "power off", "isolate"), false)
	time.Sleep(5 * shortTombstones)
	s.settle()
	s.scanReplicas()
}
