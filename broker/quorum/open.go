package quorum

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/vfs"
)

const (
	stableFile = "stable.bolt"
	// neverInterval disables raft's periodic snapshot check, because the node triggers snapshots itself.
	neverInterval = 365 * 24 * time.Hour
)

func (n *Node) groupDir(id uint32) string {
	return filepath.Join(n.cfg.Dir, "g"+strconv.FormatUint(uint64(id), 10))
}

// Open opens this server's replica of a group, or creates an empty one. It first quarantines a diverged replica. It
// returns a *DamagedError for corrupt state, and ErrExists if the group is already open.
func (n *Node) Open(ctx context.Context, id uint32, cfg GroupConfig) (*Group, error) {
	if err := n.reserveGroupID(id); err != nil {
		return nil, err
	}
	g, err := n.openGroup(ctx, id, cfg)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		delete(n.groups, id)
		return nil, err
	}
	n.groups[id] = g
	return g, nil
}

// reserveGroupID reserves a group id, so that the group cannot be opened or removed concurrently.
func (n *Node) reserveGroupID(id uint32) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return ErrClosed
	}
	if _, taken := n.groups[id]; taken {
		return fmt.Errorf("%w: %d", ErrExists, id)
	}
	n.groups[id] = nil
	return nil
}

func (n *Node) releaseGroupID(id uint32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.groups, id)
}

func (n *Node) newGroup(id uint32, cfg GroupConfig) *Group {
	g := &Group{
		n: n, id: id, cfg: cfg, logger: n.cfg.Log.With("group", id), sessionID: randomID(),
		membershipSem: make(chan struct{}, 1), snapshotSem: make(chan struct{}, 1),
		closing: make(chan struct{}), raftStopped: make(chan struct{}), closed: make(chan struct{}),
	}
	g.watchdog = &watchdog{g: g}
	g.proposals = newProposals(g)
	g.leader = newLeadership(g)
	g.announcer = newAnnouncer(g)
	g.trans = newTransport(g)
	g.inbox = newInbox(g)
	return g
}

func (n *Node) openGroup(ctx context.Context, id uint32, cfg GroupConfig) (_ *Group, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	for _, s := range cfg.Bootstrap {
		if err := s.Validate(); err != nil {
			return nil, err
		}
	}
	if err := n.resumeRemoval(id); err != nil {
		return nil, err
	}
	g := n.newGroup(id, cfg)
	if err := g.quarantine(); err != nil {
		return nil, fmt.Errorf("quorum: group %d: quarantine diverged replica: %w", id, err)
	}
	manifest, err := g.openStores()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, g.stable.close())
		}
	}()
	g.traceOpened()
	if err := cfg.Machine.Recover(manifest); err != nil {
		return nil, fmt.Errorf("quorum: group %d: recover state machine: %w", id, err)
	}
	g.openedAt = time.Now()
	if err := g.startRaft(); err != nil {
		return nil, err
	}
	g.running.Go(g.proposals.loop)
	g.running.Go(g.leader.loop)
	g.running.Go(g.inbox.loop)
	g.running.Go(g.announcer.loop)
	return g, nil
}

// openStores opens the state store, the snapshot and the log, and checks that they are consistent.
func (g *Group) openStores() (manifest []byte, err error) {
	fsys, dir := g.n.cfg.FS, g.n.groupDir(g.id)
	if err := vfs.MkdirAllSync(fsys, dir, 0o700); err != nil {
		return nil, fmt.Errorf("quorum: group %d: %w", g.id, err)
	}
	if manifest, err = g.openEntries(); err != nil {
		return nil, err
	}
	base := g.log.baseIndex
	if g.stable, err = g.openState(filepath.Join(dir, stableFile), base > 0 || g.log.store.Last() > 0 || g.quarantined); err != nil {
		return nil, err
	}
	if m := g.n.cfg.Metrics.Stored; m != nil {
		g.log.onStored = func(n, bytes int, took time.Duration, err error) { m(g.id, n, bytes, took, err) }
	}
	g.fsm = &fsm{g: g, machine: g.cfg.Machine}
	g.fsm.applied.Store(base)
	return manifest, nil
}

// syncExisting makes the names in a group's directory durable before the files are used, because the previous process
// may have been killed after a rename. A read-only disk is not an error, because nothing can be written to it.
func syncExisting(fsys vfs.FS, dir string) error {
	if err := fsys.SyncDir(dir); !vfs.IsReadOnly(err) {
		return err
	}
	return nil
}

// openEntries reads the snapshot, the log and the commit index. It leaves no files open.
func (g *Group) openEntries() (manifest []byte, err error) {
	fsys, dir := g.n.cfg.FS, g.n.groupDir(g.id)
	if err := syncExisting(fsys, dir); err != nil {
		return nil, fmt.Errorf("quorum: group %d: %w", g.id, err)
	}
	newest, manifest, path, err := readSnaps(fsys, dir)
	switch {
	case errors.Is(err, errInvalidSnapshot):
		return nil, g.damagedError(path, "snapshot", err)
	case err != nil:
		return nil, fmt.Errorf("quorum: group %d: snapshot: %w", g.id, err)
	}
	var base, baseTerm uint64
	if newest != nil {
		base, baseTerm = newest.Index, newest.Term
	}
	store, err := g.n.openEntryStore(logKey(g.id))
	if err != nil {
		return nil, fmt.Errorf("quorum: group %d: log: %w", g.id, err)
	}
	if g.log, err = openLog(g, store, base, baseTerm); err != nil {
		return nil, err
	}
	g.snaps = &snapStore{g: g, fs: fsys, dir: dir, onPublish: g.log.recordSnapshot}
	if newest != nil {
		g.snaps.newest, g.snaps.terms = newest.SnapshotMeta, newest.terms
	}
	g.commitFile = openCommitFile(g)
	return manifest, nil
}

// openState opens the store of the term and vote. That store must exist if the replica has any other state, because
// this server might otherwise vote twice in a term.
func (g *Group) openState(path string, hasOtherState bool) (*stableStore, error) {
	info, err := g.n.cfg.FS.Stat(path)
	if err == nil && info.Size() == 0 && !hasOtherState { // earlier releases could leave an empty file after a crash during creation
		err = g.n.cfg.FS.Remove(path)
	}
	created := err != nil || info.Size() == 0 && !hasOtherState
	switch {
	case errors.Is(err, fs.ErrNotExist) && hasOtherState:
		return nil, g.damagedError(path, "the file is missing", nil)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("quorum: group %d: %w", g.id, err)
	}
	store, err := g.n.cfg.State(path)
	if err != nil && created { // failing to create the file, as on a full disk, is not corruption
		return nil, fmt.Errorf("quorum: group %d: create %s: %w", g.id, path, err)
	}
	if err != nil {
		return nil, g.damagedError(path, "state store", err)
	}
	s, err := openStable(g, store, path)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	if hasOtherState && s.cached[keyTerm] == nil {
		return nil, errors.Join(g.damagedError(path, "the log has entries but no term is stored", nil), store.Close())
	}
	return s, nil
}

func (g *Group) startRaft() (err error) {
	defer func() { // raft panics if it cannot read the log
		if p := recover(); p != nil {
			err = g.damagedError("the write-ahead log", fmt.Sprint(p), nil)
		}
	}()
	t := g.n.cfg.Timings
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(g.n.self)
	c.HeartbeatTimeout, c.ElectionTimeout, c.CommitTimeout = t.Heartbeat, t.Election, t.Commit
	c.LeaderLeaseTimeout = t.Lease
	c.MaxAppendEntries, c.BatchApplyCh = maxAppendEntries, true
	c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = neverInterval, math.MaxUint64, 1 // logStore.compact decides which entries to retain
	c.ShutdownOnRemove = false
	c.NoSnapshotRestoreOnStart, c.NoLegacyTelemetry = true, true
	c.NotifyCh = g.leader.changes
	c.Logger = &raftLog{log: g.logger}
	if err := g.bootstrap(); err != nil {
		return fmt.Errorf("quorum: group %d: bootstrap: %w", g.id, err)
	}
	if err := g.openFloor(); err != nil {
		return err
	}
	if err := g.forceSoleVoter(); err != nil {
		return fmt.Errorf("quorum: group %d: force a sole voter: %w", g.id, err)
	}
	if g.raft, err = raft.NewRaft(c, g.fsm, g.log, g.stable, g.snaps, g.trans); err != nil {
		return fmt.Errorf("quorum: group %d: %w", g.id, err)
	}
	g.detector.leaderSeen = time.Now()
	g.setRole(roleLeaderless, 0)
	return nil
}

// bootstrap writes the first entry, which lists the initial voters, unless this server has already taken part
// in the group. It can resume after an interruption.
func (g *Group) bootstrap() error {
	if len(g.cfg.Bootstrap) == 0 || g.log.store.Last() > 0 || g.log.baseIndex > 0 || !g.stable.isFresh() {
		return nil
	}
	var c raft.Configuration
	for _, s := range g.cfg.Bootstrap {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s.String()), Address: raft.ServerAddress(s.String())})
	}
	if err := g.stable.SetUint64([]byte(keyTerm), 1); err != nil {
		return err
	}
	return g.log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)})
}
