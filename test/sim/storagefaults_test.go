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

func (s *storage) compacts() bool { return s.model.compacts && s.finalized.Load() }

// aimAtCompaction applies a fault that a random schedule would rarely produce. The brokers must be in sync.
func (s *storage) aimAtCompaction(fault func(*simcluster.Node)) {
	if !s.compacts() {
		return
	}
	var replicas []string
	s.within(syncLimit, "find the replicas", func(ctx context.Context) error {
		shard, err := s.shard(ctx)
		replicas = shard.Replicas
		return err
	})
	fault(s.c.Node(pick(s.run, replicas...)))
}

// stepReplacement holds a replica before each of the steps in turn and calls visit, until that returns false.
func (s *storage) stepReplacement(n *simcluster.Node, visit func(step int) bool) {
	reached, release := make([]<-chan string, len(replacementSteps)), make([]func(), len(replacementSteps))
	next := 0 // guarded by the disk's mutex
	for i, step := range replacementSteps {
		reached[i], release[i] = n.Disk().Hold(step.op, func(path string) bool {
			if i != next || !strings.HasPrefix(path, s.shardDir) || !strings.HasSuffix(path, step.suffix) {
				return false
			}
			next++
			return true
		})
		defer release[i]()
	}
	timeout := time.After(2 * aimLimit)
	for i := range replacementSteps {
		select {
		case <-reached[i]:
		case <-timeout:
			return
		}
		if !visit(i) {
			return
		}
		release[i]()
	}
}

// checkCrashImage checks what a power loss would leave now. After a real one, a repair or the next pass could hide the damage.
func (s *storage) checkCrashImage(n *simcluster.Node, step int) {
	log, err := s.scan(n, (*simcluster.Node).SnapshotVolume)
	if testkit.Must(s.t, err); log.Problem != nil && log.Problem.Offset < log.Compaction.Point {
		s.t.Fatalf("power loss before %s can %s: got %+v, want an intact log below offset %d", n.Name, replacementSteps[step].what, log.Problem, log.Compaction.Point)
	}
}

// inspectReplacement checks the crash image before every replacement step. It waits for a pass that merges segments.
func (s *storage) inspectReplacement() {
	deadline := time.Now().Add(syncLimit)
	for checked := 0; s.compacts() && checked < len(replacementSteps); {
		if time.Now().After(deadline) {
			s.t.Fatalf("inspect a replacement: got no attempt to %s in %v, want one", replacementSteps[checked].what, syncLimit)
		}
		s.aimAtCompaction(func(n *simcluster.Node) {
			s.stepReplacement(n, func(step int) bool {
				s.checkCrashImage(n, step)
				checked = max(checked, step+1)
				return true
			})
		})
	}
}

// strikeReplacement is like inspectReplacement, but cuts the replica's power before one of the steps.
func (s *storage) strikeReplacement(n *simcluster.Node) {
	last, restart := s.rand.IntN(len(replacementSteps)), s.oneIn(2)
	s.stepReplacement(n, func(step int) bool {
		if s.checkCrashImage(n, step); step == last {
			s.logf("strike before %s can %s", n.Name, replacementSteps[step].what)
			s.hit(n, "power off", restart)
		}
		return step < last
	})
}

// outlastTombstones keeps a replica away until the others have removed tombstones that it never received.
func (s *storage) outlastTombstones(n *simcluster.Node) {
	s.logf("keep %s away beyond the tombstone lifetime", n.Name)
	s.hit(n, pick(s.run, "kill", "power off", "isolate"), false)
	time.Sleep(5 * shortTombstones)
	s.settle()
	s.scanReplicas()
}
