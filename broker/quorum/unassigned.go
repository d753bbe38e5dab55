package quorum

import (
	"errors"
	"fmt"
	"io/fs"

	"felix.dev/felix/broker/internal/base/lineage"
)

// Stores reports whether this server has a replica of a group on disk.
func (n *Node) Stores(id uint32) (bool, error) {
	_, err := n.cfg.FS.Stat(n.groupDir(id))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// QuarantineIfDiverged quarantines a closed replica if it has committed entries that the leader's history lacks. Call
// it before Remove, because a leader checks only current members. The leader must have committed a barrier before it
// captured the history argument. An unreadable replica is an error, because it may have the only copy of its shards.
func (n *Node) QuarantineIfDiverged(id uint32, m Machine, leader string, history []byte) error {
	if err := n.reserveGroupID(id); err != nil {
		return err
	}
	defer n.releaseGroupID(id)
	g := n.newGroup(id, GroupConfig{Machine: m})
	r, err := readDivergence(n.cfg.FS, n.groupDir(id))
	if pending := err == nil && !r.Cleared; !pending {
		if err := g.recordIfDiverged(leader, history); err != nil {
			return fmt.Errorf("quorum: group %d: compare histories: %w", id, err)
		}
	}
	if err := g.quarantine(); err != nil {
		return fmt.Errorf("quorum: group %d: quarantine diverged replica: %w", id, err)
	}
	return nil
}

// recordIfDiverged records a divergence if the stored history of a closed replica conflicts with the leader's history.
func (g *Group) recordIfDiverged(leader string, history []byte) error {
	theirs, err := lineage.Decode(history)
	if err != nil {
		return err
	}
	if _, err := g.openEntries(); err != nil {
		return fmt.Errorf("%w; if the group is healthy on its other brokers, move %s out of the data directory", err, g.n.groupDir(g.id))
	}
	ours := g.historyAt(g.commitFile.index.Load())
	if ours.Accepts(theirs) {
		return nil
	}
	g.logger.Error("a replica that is no longer assigned to this broker has entries that its group lacks, probably after a volume rollback; quarantining it",
		"leader", leader, "commit", ours.Commit, "leader_commit", theirs.Commit)
	return g.recordDivergence(leader, ours, theirs)
}
