package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"

	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/format/inventory"
)

// Replica returns the local replica of a group, or nil if there is none or it is still opening.
func (b *Backend) Replica(id uint32) *replica.Group {
	if id <= uint32(len(b.groups)-1) {
		if g := b.groups[id].Load(); g != nil && g.started.Load() {
			return g.Group
		}
	}
	return nil
}

// quarantineLogs implements replica.Config.QuarantineLogs. It adds the shards that the catalog
// assigns to the group, because an interrupted catch-up leaves logs that the replica does not list.
func (b *Backend) quarantineLogs(id uint32, to string, keys []replica.ShardKey) error {
	for e, shard := range b.assignedShards(id) {
		keys = append(keys, replica.ShardKey{Incarnation: e.Incarnation, Shard: uint32(shard)})
	}
	shards := make(map[string][]uint32)
	for _, key := range keys {
		if b.logState(key) == nil { // an open log is in use by another group and must stay in place
			shards[key.Incarnation] = append(shards[key.Incarnation], key.Shard)
		}
	}
	dirs, err := datadir.StreamDirs(b.cfg.Volume, b.cfg.DataDir)
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if list := shards[filepath.Base(dir)]; len(list) > 0 {
			if err := b.moveShards(dir, list, to); err != nil {
				return fmt.Errorf("broker: quarantine %s: %w", dir, err)
			}
		}
	}
	return nil
}

// moveShards moves shards from a stream's directory to the same relative path under root.
func (b *Backend) moveShards(from string, shards []uint32, root string) error {
	relative, err := filepath.Rel(b.cfg.DataDir, from)
	if err != nil {
		return err
	}
	to := filepath.Join(root, relative)
	if err := vfs.MkdirAllSync(b.cfg.FS, to, 0o750); err != nil {
		return err
	}
	for _, shard := range shards {
		name := strconv.Itoa(int(shard))
		if err := (inventory.Log{FS: b.cfg.FS, Dir: filepath.Join(from, name)}).Forget(); err != nil {
			return err
		}
		if err := b.cfg.FS.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errors.Join(b.cfg.FS.SyncDir(to), b.cfg.FS.SyncDir(from))
}
