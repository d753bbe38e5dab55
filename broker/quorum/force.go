package quorum

import (
	"encoding/binary"
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// forcedTermStep skips the terms that the other servers may have reached without this one.
// Clients see terms as generations, which should not decrease.
const forcedTermStep = 1000

// forceSoleVoter appends a configuration with this server as the only member. Raft uses the
// latest configuration in its log, so the server elects itself and commits every entry it has.
// Repeating it after an interruption appends another such entry.
//
// raft.RecoverCluster is not used because it restores a snapshot into the state machine, and a
// Machine restores only from another server.
func (g *Group) forceSoleVoter() error {
	last := max(g.log.store.Last(), g.log.based())
	if !g.cfg.ForceSoleVoter || last == 0 && len(g.cfg.Bootstrap) == 0 {
		return nil
	}
	if last < g.rebuildTo { // no majority is left to rebuild from; the quarantined data is kept
		fsys, dir := g.n.cfg.FS, g.n.groupDir(g.id)
		if err := errors.Join(fsys.Remove(filepath.Join(dir, divergenceName)), fsys.SyncDir(dir)); err != nil {
			return err
		}
		g.slg.Warn("recovering from a replica that was only partly rebuilt", "entries", last, "of", g.rebuildTo)
		g.rebuildTo = 0
	}
	term, _ := g.stable.GetUint64([]byte(keyTerm)) // 0 if none is stored
	term += forcedTermStep
	// Unlike SetUint64, Set returns a storage error instead of retrying.
	if err := g.stable.Set([]byte(keyTerm), binary.BigEndian.AppendUint64(nil, term)); err != nil {
		return err
	}
	self := raft.Server{ID: raft.ServerID(g.n.self), Address: raft.ServerAddress(g.n.self)}
	data := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}})
	return g.log.StoreLog(&raft.Log{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: data})
}
