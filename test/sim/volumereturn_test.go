package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// takeVolume ends a broker's process and returns what its disk then contains.
func (r *run) takeVolume(n *simcluster.Node) *faultfs.FS {
	pick(r, kill, powerOff, stop)(r, n)
	return n.SnapshotVolume()
}

// startEmpty restarts a broker on an empty directory, and returns the previous volume. A broker without peers then
// bootstraps a new cluster.
func (r *run) startEmpty(n *simcluster.Node) *faultfs.FS {
	r.logf("start %s on an empty directory", n.Name)
	previous := r.takeVolume(n)
	if len(r.brokers) == 1 {
		n.RestoreVolume(faultfs.New(r.rand.Uint64()))
	} else {
		n.ReplaceVolume()
	}
	n.Start()
	r.c.AwaitInSync()
	return previous
}

// bringBack starts a broker on one of its volumes, and copies the others into it if they may be needed.
func (r *run) bringBack(n *simcluster.Node, all []*faultfs.FS) {
	home := pick(r, 0, r.rand.IntN(len(all)))
	r.logf("start %s on volume %d of %d", n.Name, home+1, len(all))
	n.RestoreVolume(all[home])
	// With two volumes and without cluster.rejoin, the broker must either lose nothing or name the remedy.
	if home == 0 && len(all) == 2 && !n.Config.Cluster.Rejoin {
		err := n.TryStart(testkit.Timeout)
		r.logf("start %s: error %v", n.Name, err)
		switch {
		case err == nil:
			return
		case !errors.Is(err, cluster.ErrRemoved) || !strings.Contains(err.Error(), "do not delete"):
			r.t.Fatalf("start %s on its volume: got %v, want advice to keep the directory", n.Name, err)
		}
	}
	for i, other := range all {
		if i != home {
			r.quarantined++
			n.CopyToQuarantine(other, fmt.Sprint("copy", r.quarantined))
		}
	}
	rejoin := n.Config.Cluster.Rejoin
	defer func() { n.Config.Cluster.Rejoin = rejoin }()
	n.Config.Cluster.Rejoin = true
	for range r.rand.IntN(3) {
		n.Disk().SetSyncLatency(5 * time.Millisecond)
		n.Spawn()
		r.pause(pick(r, 100*time.Millisecond, 300*time.Millisecond, 700*time.Millisecond, 2*time.Second))
		r.logf("interrupt %s", n.Name)
		pick(r, kill, powerOff)(r, n)
	}
	n.Start()
}

// awaitLostShards waits until the brokers are in sync and no shard is lost.
func (r *run) awaitLostShards() {
	r.c.AwaitInSync()
	r.within(syncLimit, "the lost shards return", func(ctx context.Context) error {
		status, err := r.brokers[0].Admin().ClusterStatus(ctx)
		if err == nil && len(status.LostStreams) > 0 {
			err = fmt.Errorf("got lost shards in %v, want none", status.LostStreams)
		}
		return err
	})
}
