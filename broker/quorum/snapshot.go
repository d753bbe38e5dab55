package quorum

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/internal/base/background"
)

const (
	defaultSnapshotBytes = 32 << 20
	// logPerSnapshotByte is how many bytes the log grows by for each byte that a snapshot writes.
	logPerSnapshotByte = 2
	// maxIntervalFactor limits the entries that a restart replays and that the log indexes in memory.
	maxIntervalFactor = 16
)

// snapshotDue reports whether the log has grown enough since the last snapshot to justify writing cost bytes.
func (c *NodeConfig) snapshotDue(entries uint64, bytes, cost int64) bool {
	factor := min(max(logPerSnapshotByte*float64(cost)/defaultSnapshotBytes, 1), maxIntervalFactor)
	return float64(entries) >= factor*float64(c.SnapshotEntries) || float64(bytes) >= factor*float64(c.SnapshotBytes)
}

// Snapshot takes a snapshot, so that earlier entries can be removed. It first waits for a snapshot or
// compaction in progress, and does nothing if no entry was applied since the last snapshot.
func (g *Group) Snapshot(ctx context.Context) error {
	select {
	case g.snapshotSem <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	done := make(chan error, 1)
	if !g.spawn(func() {
		err := g.snapshot()
		g.endSnapshot()
		done <- err
	}) {
		g.endSnapshot()
		return ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// tryBeginSnapshot reports whether the caller may snapshot or compact. If so, the caller must call endSnapshot.
func (g *Group) tryBeginSnapshot() bool {
	select {
	case g.snapshotSem <- struct{}{}:
		return true
	default:
		return false
	}
}

func (g *Group) endSnapshot() { <-g.snapshotSem }

// snapshotAdvances reports whether a new snapshot would cover more entries than the newest snapshot. Barrier entries
// count too. Otherwise an idle group's election entries would keep write-ahead log files from being deleted.
func (g *Group) snapshotAdvances() bool {
	base := g.log.snapshotIndex()
	if g.fsm.applied.Load() > base {
		return true
	}
	for i := g.appliedIndex(g.raft.AppliedIndex()); i > base; i-- {
		if m, ok := g.log.metaAt(i); ok && m.typ == raft.LogBarrier {
			return true
		}
	}
	return false
}

// SnapshotsFail reports whether the last attempt to take a snapshot failed, so that the log cannot be compacted.
// A rejection by NodeConfig.AdmitSnapshot does not count.
func (g *Group) SnapshotsFail() bool { return g.snapshotFailed.Load() }

func (g *Group) noteSnapshot(err error) {
	notAdmitted := g.fsm.notAdmitted.Swap(false)
	g.snapshotFailed.Store(err != nil && !notAdmitted)
	g.report(background.RaftSnapshot, err)
}

// report records the outcome of the group's background work.
func (g *Group) report(task background.Task, err error) {
	g.n.cfg.Background.Report(task, g.subject(), err)
}

func (g *Group) subject() string { return fmt.Sprint("group ", g.id) }

func (g *Group) snapshot() (err error) {
	defer func() { g.noteSnapshot(err) }()
	if !g.snapshotAdvances() {
		return nil
	}
	began := time.Now()
	f := g.raft.Snapshot()
	setShutdownCh(f, g.raftStopped)
	err = f.Error()
	if errors.Is(err, raft.ErrNothingNewToSnapshot) { // raft has not applied the barrier yet, so there is nothing to snapshot
		return nil
	}
	if m := g.n.cfg.Metrics.Snapshot; m != nil {
		m(g.id, time.Since(began), err)
	}
	if err != nil {
		return fmt.Errorf("quorum: group %d: snapshot: %w", g.id, err)
	}
	return nil
}

// snapshotSoon starts a snapshot in the background, unless one is running or the last attempt was too recent.
func (g *Group) snapshotSoon() { g.startMaintenance("snapshot failed and will be retried", g.snapshot) }

// compactSoon starts removing invalidated entries and those that were retained for a finished snapshot install.
func (g *Group) compactSoon() {
	g.startMaintenance("log compaction failed and will be retried", func() error { return g.log.compact(g.log.snapshotIndex()) })
}

// startMaintenance runs a snapshot or compaction in the background, at most once per minSnapshotInterval. Only
// the node's ticker may call it.
func (g *Group) startMaintenance(warning string, do func() error) {
	if time.Since(g.lastSnapshotAt) < minSnapshotInterval || !g.tryBeginSnapshot() {
		return
	}
	g.lastSnapshotAt = time.Now()
	if !g.spawn(func() {
		defer g.endSnapshot()
		if err := do(); err != nil && !errors.Is(err, ErrClosed) {
			g.logger.Warn(warning, "err", err)
		}
	}) {
		g.endSnapshot()
	}
}

// relievePressure starts a background snapshot and compaction that removes as many entries as possible.
func (g *Group) relievePressure() {
	g.log.notePressure()
	g.compactInBackground(math.MaxUint64, "the write-ahead log is full, and this group's log cannot be compacted")
}

// compactInBackground starts removing the entries up to the given index, taking a snapshot first if necessary.
func (g *Group) compactInBackground(index uint64, warning string) {
	if !g.tryBeginSnapshot() {
		return // a snapshot or compaction is running; the write-ahead log asks again later
	}
	if !g.spawn(func() {
		defer g.endSnapshot()
		var err error
		if g.log.snapshotIndex() < index {
			err = g.snapshot()
		}
		if err == nil {
			err = g.log.compactRetaining(index, 0)
		}
		if err != nil && !errors.Is(err, ErrClosed) {
			g.logger.Warn(warning, "err", err)
		}
	}) {
		g.endSnapshot()
	}
}

// minSnapshotInterval is the minimum time between two snapshots or compactions that the ticker starts for a group.
const minSnapshotInterval = time.Second
