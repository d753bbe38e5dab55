package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
)

// forcedTermStep is added to the term in a forced recovery, to skip the terms that the lost servers may have reached.
// Clients see terms as shard generations, which should not decrease.
const forcedTermStep = 1000

// forceSoleVoter appends a configuration with this server as the only member, if GroupConfig.ForceSoleVoter is set.
// Raft uses the latest configuration in its log, so the server elects itself and commits every entry it has. Repeating
// the call after an interruption appends another such configuration.
//
// raft.RecoverCluster is not used because it restores a snapshot into the state machine, and a
// Machine restores only from another server.
func (g *Group) forceSoleVoter() error {
	last, _ := g.log.LastIndex() // LastIndex never fails
	last = max(last, g.log.snapshotIndex())
	if !g.cfg.ForceSoleVoter || last == 0 && len(g.cfg.Bootstrap) == 0 {
		return nil
	}
	if g.quarantined && !g.mayCampaign() { // no majority is left to rebuild from; the quarantined data is kept
		if err := g.forgetDivergence(); err != nil {
			return err
		}
		g.logger.Warn("recovering from a replica that was only partly rebuilt", "entries", last, "of", g.floor.Load().index)
		g.quarantined = false
		g.floor.Store(nil)
	}
	term, _ := g.stable.GetUint64([]byte(keyTerm)) // term is 0 if none is stored
	term += forcedTermStep
	// Unlike SetUint64, Set returns a storage error instead of retrying.
	if err := g.stable.Set([]byte(keyTerm), binary.BigEndian.AppendUint64(nil, term)); err != nil {
		return err
	}
	self := raft.Server{ID: raft.ServerID(g.n.self), Address: raft.ServerAddress(g.n.self)}
	data := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}})
	return g.log.StoreLog(&raft.Log{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: data})
}

func (g *Group) forgetDivergence() error {
	fsys, dir := g.n.cfg.FS, g.n.groupDir(g.id)
	return errors.Join(fsys.Remove(filepath.Join(dir, divergenceFileName)), fsys.SyncDir(dir))
}

// Recoverable returns the groups that have stored state from which GroupConfig.ForceSoleVoter can recover. It returns a
// *DamagedError if the Raft state of any group is corrupt. No group may be open.
func (n *Node) Recoverable() (ids []uint32, err error) {
	stored, err := n.storedGroups()
	if err != nil {
		return nil, err
	}
	for _, id := range stored {
		ok, err := n.hasHistory(id)
		if err != nil {
			return nil, err
		}
		if ok {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// Snapshots returns the manifest of the newest snapshot of each group that a forced recovery would use. dir is
// NodeConfig.Dir. Snapshots changes no files.
func Snapshots(fsys vfs.FS, dir string) (map[uint32][]byte, error) {
	n := &Node{cfg: NodeConfig{FS: fsys, Dir: dir}}
	n.cfg.setDefaults()
	ids, err := n.storedGroups()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	snapshots := make(map[uint32][]byte)
	for _, id := range ids {
		newest, data, path, err := readSnaps(noRemoveFS{fsys}, n.groupDir(id))
		if err != nil {
			return nil, fmt.Errorf("quorum: group %d: %s: %w", id, path, err)
		}
		if newest != nil {
			snapshots[id] = data
		}
	}
	return snapshots, nil
}

// Replay passes a closed group's newest snapshot to m, and then all stored commands, even those that the snapshot
// covers. Like GroupConfig.ForceSoleVoter, it includes uncommitted commands. It modifies no files.
func Replay(fsys vfs.FS, dir string, log *wal.Log, id uint32, m Machine) error {
	snapshots, err := Snapshots(fsys, dir)
	if err != nil {
		return err
	}
	if err := m.Recover(snapshots[id]); err != nil {
		return err
	}
	store, err := log.Entries(logKey(id))
	if err != nil {
		return err
	}
	for i := max(store.First(), 1); i <= store.Last(); i++ {
		e, err := store.Get(i)
		if err != nil {
			return fmt.Errorf("quorum: group %d: entry %d: %w", id, i, err)
		}
		if raft.LogType(e.Type) == raft.LogCommand {
			m.Apply(i, e.Term, e.Data)
		}
	}
	return nil
}

// noRemoveFS ignores Remove, so that readSnaps does not delete leftover files.
type noRemoveFS struct{ vfs.FS }

func (noRemoveFS) Remove(string) error { return nil }

// storedGroups returns the groups that have a directory, except diverged groups whose data Open would discard.
func (n *Node) storedGroups() (ids []uint32, _ error) {
	dirs, err := n.cfg.FS.ReadDir(n.cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("quorum: list groups: %w", err)
	}
	for _, dir := range dirs {
		number, err := strconv.ParseUint(strings.TrimPrefix(dir.Name(), "g"), 10, 32)
		id := uint32(number)
		if err != nil || dir.Name() != filepath.Base(n.groupDir(id)) {
			continue
		}
		switch r, err := readDivergence(n.cfg.FS, n.groupDir(id)); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case !r.Cleared && n.quarantineBegun(&r):
			continue
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func (n *Node) hasHistory(id uint32) (bool, error) {
	g := n.newGroup(id, GroupConfig{})
	if _, err := g.openStores(); err != nil {
		return false, err
	}
	return max(g.log.store.Last(), g.log.snapshotIndex()) > 0, g.stable.close()
}
