package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
)

// removedSuffix is appended to a group's directory name when its removal begins.
const removedSuffix = ".removed"

// Remove deletes this server's replica of a group. The replica must be closed, and this server must no longer be a
// member of the group. After an error, the next Remove or Open finishes the removal.
func (n *Node) Remove(id uint32) error {
	if err := n.reserveGroupID(id); err != nil {
		return err
	}
	defer n.releaseGroupID(id)
	n.traceDiscarding(id)
	dir := n.groupDir(id)
	err := n.cfg.FS.Rename(dir, dir+removedSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("quorum: remove group %d: %w", id, err)
	}
	return n.finishRemoval(id)
}

// resumeRemoval finishes a failed removal of a group that is about to be opened again. The remaining entries would
// otherwise look like a replica that has lost its state store.
func (n *Node) resumeRemoval(id uint32) error {
	_, err := n.cfg.FS.Stat(n.groupDir(id) + removedSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("quorum: remove group %d: %w", id, err)
	}
	return n.finishRemoval(id)
}

// finishRemovals finishes the removals that a crash interrupted.
func (n *Node) finishRemovals() error {
	list, err := n.cfg.FS.ReadDir(n.cfg.Dir)
	if err != nil {
		return fmt.Errorf("quorum: %w", err)
	}
	for _, e := range list {
		text, removed := strings.CutSuffix(strings.TrimPrefix(e.Name(), "g"), removedSuffix)
		id, err := strconv.ParseUint(text, 10, 32)
		if !removed || err != nil {
			continue
		}
		if err := n.finishRemoval(uint32(id)); err != nil { // only log the error, so that a full disk does not prevent startup
			n.cfg.Log.Warn("cannot finish removing a replica; it is retried later", "err", err)
		}
	}
	return nil
}

// finishRemoval deletes a group's entries, and then the renamed directory that records the pending removal.
func (n *Node) finishRemoval(id uint32) error {
	if err := n.cfg.FS.SyncDir(n.cfg.Dir); err != nil { // the rename must be durable before the entries are removed
		return fmt.Errorf("quorum: remove group %d: %w", id, err)
	}
	store, err := n.openEntryStore(logKey(id))
	if err == nil {
		err = store.Forget()
	}
	if err != nil {
		return fmt.Errorf("quorum: remove group %d: log: %w", id, err)
	}
	dir := n.groupDir(id) + removedSuffix
	list, err := n.cfg.FS.ReadDir(dir)
	for _, e := range list {
		err = errors.Join(err, n.cfg.FS.Remove(filepath.Join(dir, e.Name())))
	}
	if err == nil {
		err = n.cfg.FS.Remove(dir)
	}
	if err == nil {
		err = n.cfg.FS.SyncDir(n.cfg.Dir)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("quorum: remove group %d: %w", id, err)
	}
	return nil
}
