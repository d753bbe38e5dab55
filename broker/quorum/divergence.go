package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"felix.dev/felix/broker/internal/base/lineage"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/codec"
)

const (
	divergenceFileName = "diverged.json"
	divergenceVersion  = 1
)

var errOtherLeader = errors.New("quorum: the replica follows a leader with a different history")

// Divergence describes a replica whose history conflicted with the majority's history.
type Divergence struct {
	Group    uint32    `json:"group"`
	Detected time.Time `json:"detected"`
	Leader   string    `json:"leader"` // node ID of the majority's leader
	Commit   uint64    `json:"commit"` // commit index of the diverged replica
}

// Name returns the name of the replica's directory in NodeConfig.QuarantineDir.
func (d Divergence) Name() string {
	return fmt.Sprintf("g%d-%s", d.Group, d.Detected.UTC().Format("20060102T150405.000Z"))
}

// divergenceRecord is the durable decision to quarantine a replica, and its progress.
type divergenceRecord struct {
	Divergence

	Version     int    `json:"version"`
	RebuildTo   uint64 `json:"rebuild_to"`             // index that the rebuilt log must reach (the vote floor; see floor.go)
	RebuildTerm uint64 `json:"rebuild_term,omitempty"` // term of the entry at RebuildTo; earlier releases omit it
	Saved       bool   `json:"saved"`                  // whether the data has been copied to the quarantine directory
	Cleared     bool   `json:"cleared"`                // whether the replica's log and snapshot have been deleted
}

func readDivergence(fsys vfs.FS, dir string) (r divergenceRecord, err error) {
	path := filepath.Join(dir, divergenceFileName)
	b, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("%s: %w", path, err)
	}
	if r.Version != divergenceVersion {
		return r, fmt.Errorf("%s has format version %d, but this release supports %d", path, r.Version, divergenceVersion)
	}
	return r, nil
}

func (r *divergenceRecord) write(fsys vfs.FS, dir string) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, filepath.Join(dir, divergenceFileName), b, 0o600)
}

// recordDivergence stores the decision to quarantine this replica, which the next Open carries out.
func (g *Group) recordDivergence(leader string, ours, theirs lineage.History) error {
	barrier, _ := theirs.At(theirs.Commit)
	r := divergenceRecord{
		Divergence: Divergence{Group: g.id, Detected: time.Now().UTC(), Leader: leader, Commit: ours.Commit},
		Version:    divergenceVersion, RebuildTo: theirs.Commit, RebuildTerm: barrier.Number,
	}
	return r.write(g.n.cfg.FS, g.n.groupDir(g.id))
}

// onDiverged handles a leader's confirmation that a majority shares the history that this replica rejected. The replica
// stops taking part in the group until the group is reopened.
func (g *Group) onDiverged(from Server, body []byte) error {
	d := codec.Decoder{Rest: body}
	session, commit := d.Uvarint(), d.Uvarint()
	theirs, err := lineage.Decode(d.Rest)
	if err != nil {
		return errMalformedFrame
	}
	ours := g.history()
	ours.Commit = min(ours.Commit, commit) // the leader's confirmation covers only entries up to commit
	if g.diverged.Load() || session != g.sessionID || ours.Accepts(theirs) {
		return nil
	}
	// A rollback across membership changes can leave two majorities. Do not quarantine a replica that follows a leader
	// of its own, because neither majority may erase the other's data.
	if _, leader := g.raft.LeaderWithID(); leader != "" {
		return errOtherLeader
	}
	if err := g.recordDivergence(from.Node, ours, theirs); err != nil {
		return fmt.Errorf("quorum: group %d: record divergence: %w", g.id, err)
	}
	g.diverged.Store(true)
	g.logger.Error("replica diverged from the majority, probably after a volume rollback; quarantining and rebuilding it",
		"leader", from.Node, "commit", ours.Commit, "leader_commit", theirs.Commit)
	if g.cfg.OnDiverged != nil {
		g.cfg.OnDiverged()
	}
	return nil
}
