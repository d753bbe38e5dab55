package nodeinfo

import (
	"cmp"
	"errors"
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
)

// Disk returns a cluster member's disk usage and its current write error, if any. streams must include those with a
// failed write.
func Disk(volume vfs.FS, dataDir string, reserve *datadir.Reserve, c *cluster.Cluster, streams []*registry.Stream, w *wal.Log) (disk admin.Disk) {
	var err error
	disk.Total, disk.Free, err = datadir.UsageOf(volume)(dataDir)
	if reserve.Full() {
		err = datadir.ErrFull
	}
	if err = cmp.Or(writeError(c, streams, w), err); err != nil {
		disk.Problem, disk.Full = err.Error(), vfs.IsFull(err)
	}
	return disk
}

func writeError(c *cluster.Cluster, streams []*registry.Stream, w *wal.Log) error {
	// Always check the metadata group, because its writes can fail before the catalog lists any group.
	groups := append([]catalog.Group{{ID: catalog.MetadataGroup}}, c.State().Groups()...)
	for i := range groups {
		q, here := c.Group(groups[i].ID)
		if !here {
			continue
		}
		if e, ok := errors.AsType[*quorum.StuckError](q.State().Stuck); ok && e.Err != nil {
			return fmt.Errorf("raft group %s: %w", e.What, e.Err)
		}
	}
	for _, v := range streams {
		for _, k := range v.LocalShards() {
			if k.Health == nil {
				continue
			}
			if err := k.Health.WriteError(); err != nil {
				return fmt.Errorf("log of stream %s: %w", v.Entry.Spec.Name, err)
			}
		}
	}
	if err := w.Stats().Err; errors.Is(err, wal.ErrPoisoned) {
		return err
	}
	return nil
}
