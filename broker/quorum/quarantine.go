package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
)

// Quarantiner must be implemented by a Machine that has storage of its own.
type Quarantiner interface {
	// Quarantine durably moves a diverged replica's data into dir. It must move all data that the manifest (nil if
	// there is none) and the commands may have created. Quarantine is called before Recover, and again after an error
	// or a crash.
	Quarantine(dir string, manifest []byte, commands iter.Seq2[[]byte, error]) error
}

// quarantine saves the data of a diverged replica and then empties the replica. It does nothing unless a divergence is
// recorded, and resumes after a crash. The term and vote are retained, so the server keeps its identity and membership.
// The barrier that confirmed the divergence becomes the replica's vote floor (see floor.go).
func (g *Group) quarantine() error {
	fsys, dir := g.n.cfg.FS, g.n.groupDir(g.id)
	r, err := readDivergence(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = syncExisting(fsys, dir)
	}
	if err == nil && g.cfg.ForceSoleVoter && !g.n.quarantineBegun(&r) {
		g.logger.Warn("cancelling the quarantine of a diverged replica, because the forced recovery continues its history")
		return g.forgetDivergence()
	}
	if err != nil {
		return err
	}
	g.quarantined = true
	g.floor.Store(&position{term: r.RebuildTerm, index: r.RebuildTo})
	if r.Cleared {
		return nil
	}
	store, err := g.n.openEntryStore(logKey(g.id))
	if err != nil {
		return err
	}
	to := filepath.Join(g.n.cfg.QuarantineDir, r.Name())
	if !r.Saved {
		if err := g.saveReplica(store, to); err != nil {
			return err
		}
		r.Saved = true
		for _, dir := range []string{to, dir} {
			if err := r.write(fsys, dir); err != nil {
				return err
			}
		}
	}
	g.n.traceDiscarding(g.id)
	if err := g.clearReplica(store); err != nil {
		return err
	}
	r.Cleared = true
	if err := r.write(fsys, dir); err != nil {
		return err
	}
	g.logger.Warn("quarantined a diverged replica", "directory", to)
	return g.n.scanQuarantine()
}

// quarantineBegun reports whether any of a diverged replica's data may have been moved.
func (n *Node) quarantineBegun(r *divergenceRecord) bool {
	_, err := n.cfg.FS.Stat(filepath.Join(n.cfg.QuarantineDir, r.Name()))
	return r.Saved || !errors.Is(err, fs.ErrNotExist)
}

// saveReplica copies the replica into the given directory, laid out as a data directory that has only this group.
func (g *Group) saveReplica(store entryStore, to string) error {
	fsys, dir := g.n.cfg.FS, g.n.groupDir(g.id)
	state := filepath.Join(to, "raft", filepath.Base(dir))
	if err := vfs.MkdirAllSync(fsys, state, 0o700); err != nil {
		return err
	}
	_, manifest, _, err := readSnaps(fsys, dir)
	if err != nil {
		return err
	}
	files, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Name() != stableFile && !describesLog(f.Name()) {
			continue
		}
		b, err := vfs.ReadFile(fsys, filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		if err := vfs.WriteFileAtomic(fsys, filepath.Join(state, f.Name()), b, 0o600); err != nil {
			return err
		}
	}
	if err := g.copyEntries(store, filepath.Join(to, "wal")); err != nil {
		return err
	}
	if q, ok := g.cfg.Machine.(Quarantiner); ok {
		return q.Quarantine(to, manifest, commandsIn(store))
	}
	return nil
}

// describesLog reports whether a file in a group's directory is meaningless without the group's log entries.
func describesLog(name string) bool {
	return name == commitFileName || strings.HasSuffix(name, snapSuffix)
}

func commandsIn(store entryStore) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for i := max(store.First(), 1); i <= store.Last(); i++ {
			e, err := store.Get(i)
			if (err != nil || raft.LogType(e.Type) == raft.LogCommand) && !yield(e.Data, err) {
				return
			}
		}
	}
}

// copyEntries copies the group's entries from the shared write-ahead log into a new write-ahead log in dir.
func (g *Group) copyEntries(store entryStore, dir string) (err error) {
	log, _, err := wal.Open(wal.Config{FS: g.n.cfg.FS, Dir: dir, CacheBytes: -1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	copied, err := log.Entries(logKey(g.id))
	if err != nil {
		return err
	}
	for next := max(store.First(), copied.Last()+1); next <= store.Last(); {
		var batch []wal.Entry
		for size := 0; size < maxRequestBytes && next <= store.Last(); next++ {
			e, err := store.Get(next)
			if err != nil {
				return err
			}
			batch, size = append(batch, e), size+len(e.Data)+entryOverhead
		}
		if err := copied.Append(batch); err != nil {
			return err
		}
	}
	return nil
}

func (g *Group) clearReplica(store entryStore) error {
	fsys, dir := g.n.cfg.FS, g.n.groupDir(g.id)
	if err := store.Forget(); err != nil {
		return err
	}
	files, err := fsys.ReadDir(dir)
	for _, f := range files {
		if describesLog(f.Name()) {
			err = errors.Join(err, fsys.Remove(filepath.Join(dir, f.Name())))
		}
	}
	return errors.Join(err, fsys.SyncDir(dir))
}

// Quarantined returns the diverged replicas whose data this server retains. It does not access the disk.
func (n *Node) Quarantined() []Divergence {
	if list := n.quarantined.Load(); list != nil {
		return slices.Clone(*list)
	}
	return nil
}

// scanQuarantine refreshes the result of Quarantined. It ignores files that no quarantine created.
func (n *Node) scanQuarantine() error {
	n.scanMu.Lock()
	defer n.scanMu.Unlock()
	dirs, err := n.cfg.FS.ReadDir(n.cfg.QuarantineDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("quorum: list quarantined replicas: %w", err)
	}
	var list []Divergence
	for _, dir := range dirs {
		if r, err := readDivergence(n.cfg.FS, filepath.Join(n.cfg.QuarantineDir, dir.Name())); err == nil && r.Name() == dir.Name() {
			list = append(list, r.Divergence)
		}
	}
	n.quarantined.Store(&list)
	return nil
}

// DeleteQuarantined permanently deletes the data of the replicas that Quarantined returns.
func (n *Node) DeleteQuarantined() error {
	var errs []error
	for _, d := range n.Quarantined() {
		// RemoveAll deletes diverged.json last, so a partly deleted replica is still listed.
		if err := vfs.RemoveAll(n.cfg.FS, filepath.Join(n.cfg.QuarantineDir, d.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("quorum: delete quarantined replica: %w", err))
		}
	}
	return errors.Join(append(errs, n.scanQuarantine())...)
}
