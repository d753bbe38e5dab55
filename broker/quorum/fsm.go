package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// fsm adapts a Machine to raft.FSM. raft calls its methods from one goroutine, but persists snapshots on
// another.
type fsm struct {
	g              *Group
	machine        Machine
	applied        atomic.Uint64
	snapshotSender atomic.Pointer[Server] // sender of the snapshot being installed
	snapshotCost   atomic.Int64           // the machine's last estimate, in bytes
	restoring      atomic.Bool            // Machine.Restore is running
	notAdmitted    atomic.Bool            // NodeConfig.AdmitSnapshot rejected the current snapshot; raft does not wrap errors
}

var (
	_ raft.FSM                = (*fsm)(nil)
	_ raft.ConfigurationStore = (*fsm)(nil)
)

// Apply applies a committed entry, loading its data from the log if necessary. It returns errDropped for an
// entry that was already applied, or while the group is closing.
func (f *fsm) Apply(l *raft.Log) any {
	if l.Index <= f.applied.Load() {
		return errDropped
	}
	data, ok := f.entryData(l)
	if !ok {
		return errDropped
	}
	stop := f.g.watchdog.begin(componentMachine)
	f.g.traceApplied(l, data)
	f.g.commitFile.advance(l.Index, l.Term)
	result := f.machine.Apply(l.Index, l.Term, data)
	stop(nil)
	if m, ok := f.machine.(StateReporter); ok {
		written, cost := m.ReportState()
		f.g.log.store.NoteState(written, cost)
		f.snapshotCost.Store(cost)
	}
	f.applied.Store(l.Index)
	f.g.announcer.notify()
	return result
}

var errDropped = errors.New("quorum: entry dropped")

// entryData returns an entry's data. It retries read errors until the group closes, because a committed entry
// cannot be skipped.
func (f *fsm) entryData(l *raft.Log) ([]byte, bool) {
	for {
		select {
		case <-f.g.closing:
			return nil, false
		default:
		}
		if len(l.Data) > 0 {
			return l.Data, true
		}
		data, err := f.g.log.load(l.Index, l.Term)
		if err == nil {
			return data, true
		}
		f.g.watchdog.begin(componentLog)(err)
		select {
		case <-f.g.closing:
			return nil, false
		case <-time.After(retryDelay):
		}
	}
}

// StoreConfiguration receives each committed configuration. Because fsm has this method, raft counts configuration
// entries as applied. Otherwise no snapshot could be taken while only the membership changes.
func (f *fsm) StoreConfiguration(index uint64, c raft.Configuration) {
	f.applied.Store(max(index, f.applied.Load()))
	f.g.trans.progress.retain(c)
	f.g.announcer.notify()
}

// Snapshot implements raft.FSM. It fails once the group is closing.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	select {
	case <-f.g.closing:
		return nil, ErrClosed // Apply drops entries while the group closes, so the state may be incomplete
	default:
	}
	s, err := f.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return fsmSnapshot{Snapshot: s, fsm: f, applied: f.applied.Load()}, nil
}

// Restore implements raft.FSM. It passes the incoming snapshot to the state machine, and then stores that snapshot as
// the newest.
func (f *fsm) Restore(manifest io.ReadCloser) error {
	defer func() { _ = manifest.Close() }() // closing an in-memory reader cannot fail
	index, data := f.g.snaps.incomingManifest()
	from := f.snapshotSender.Load()
	if index == 0 || from == nil {
		return errors.New("quorum: no snapshot is being installed")
	}
	f.restoring.Store(true)
	defer f.restoring.Store(false)
	if index > f.applied.Load() {
		if err := f.machine.Restore(index, data, *from); err != nil {
			return fmt.Errorf("quorum: group %d: restore from %s up to entry %d: %w", f.g.id, from, index, err)
		}
		f.applied.Store(index)
	}
	return f.g.snaps.publishIncoming()
}

type fsmSnapshot struct {
	Snapshot

	fsm     *fsm
	applied uint64 // index of the last entry that the state includes
}

// Persist implements raft.FSMSnapshot.
func (z fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	// raft labels the snapshot with its own applied index. That index is behind the state if an install failed after
	// Machine.Restore, until the install is repeated or the log catches up.
	snap, ok := sink.(*snapSink)
	if ok && snap.meta.Index < z.applied {
		return fmt.Errorf("quorum: the state is at entry %d but the log is applied only up to %d; waiting to catch up with the leader",
			z.applied, snap.meta.Index)
	}
	manifest, err := z.Snapshot.Persist()
	if err != nil {
		return err
	}
	if admit := z.fsm.g.n.cfg.AdmitSnapshot; admit != nil {
		if err := admit(len(manifest)); err != nil {
			z.fsm.notAdmitted.Store(true)
			return err
		}
	}
	if ok && len(manifest) <= maxManifestBytes { // Write would copy the manifest
		snap.local, snap.history, snap.buf = true, snap.s.history(), *bytes.NewBuffer(manifest)
		return nil
	}
	_, err = sink.Write(manifest)
	return err
}
