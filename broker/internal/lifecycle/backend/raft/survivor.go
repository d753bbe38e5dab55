package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/format/statelog"
)

// CheckReplicas reads every shard replica in a data directory. It returns an error if any has corruption or losses that
// only another replica could repair. It does not modify the directory. The directory's Raft groups must be closed.
func CheckReplicas(fsys vfs.FS, dataDir string) error {
	expected, err := snapshotShards(fsys, dataDir)
	if err != nil {
		return err
	}
	logs, err := inventory.List(fsys, dataDir)
	if errors.Is(err, fs.ErrNotExist) { // an earlier release wrote the directory and created no inventory
		for dir := range expected {
			if _, err := fsys.Stat(dir); err == nil {
				logs = append(logs, inventory.Log{FS: fsys, Dir: dir, Replicated: true})
			}
		}
	} else if err != nil {
		return err
	}
	// Iterate over the inventory, because a snapshot can list shards that have since been deleted.
	var errs []error
	for _, l := range logs {
		if !l.Replicated {
			continue
		}
		if err := checkReplica(l, expected[l.Dir]); err != nil {
			if _, statErr := fsys.Stat(filepath.Join(l.Dir, seglog.StagedCopyName)); statErr == nil {
				err = fmt.Errorf("%w; first start and stop the broker once, which refills the log from %s", err, seglog.StagedCopyName)
			}
			errs = append(errs, fmt.Errorf("the Quorum shard in %s cannot be repaired without another replica: %w", l.Dir, err))
		}
	}
	return errors.Join(errs...)
}

func snapshotShards(fsys vfs.FS, dataDir string) (map[string]*replica.SnapshotShard, error) {
	snapshots, err := quorum.Snapshots(fsys, filepath.Join(dataDir, datadir.RaftDir))
	if err != nil {
		return nil, err
	}
	delete(snapshots, catalog.MetadataGroup)
	byDir := make(map[string]*replica.SnapshotShard)
	for group, snapshot := range snapshots {
		shards, err := replica.SnapshotShards(group, snapshot)
		if err != nil {
			return nil, fmt.Errorf("group %d: %w", group, err)
		}
		for i := range shards {
			e, err := entryOf(shards[i].Opening)
			if err != nil {
				return nil, err
			}
			byDir[datadir.ShardDir(dataDir, e, int(shards[i].Key.Shard))] = &shards[i]
		}
	}
	return byDir, nil
}

// checkReplica checks one shard. expected is nil if no snapshot lists the shard, in which case the Raft log has all of its records.
func checkReplica(l inventory.Log, expected *replica.SnapshotShard) error {
	// Replaying the Raft log can restore the end of a shard, but not its start.
	err := l.Check()
	if loss, ok := errors.AsType[*inventory.LossError](err); ok && loss.StartLost {
		return fmt.Errorf("its start was removed: %w", err)
	} else if !ok && err != nil {
		return err
	}
	report, err := seglog.Inspect(l.FS, l.Dir)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case report.Verdict == seglog.VerdictRefused && len(report.Segments) > 0:
		return errors.New(report.Problem.String())
	case expected == nil:
		return nil
	}
	return expected.Check(report.Next, statelog.Dir{FS: l.FS, Shard: l.Dir})
}
