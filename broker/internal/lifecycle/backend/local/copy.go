package local

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
)

// Copy is the local copy of a Durable shard that is moving to this broker. Until Close, the shard's directory is neither
// opened for serving nor deleted. A Copy is not safe for concurrent use.
type Copy struct {
	b     *Backend
	entry *catalog.Entry
	shard int
	slot  *slot

	log       *seglog.Log // nil until Open
	producers *stream.ProducerState
	// ownerProducers replaces producers when the log reaches the offset ownerProducersAt.
	ownerProducers   []byte
	ownerProducersAt uint64

	state    *shardstate.State
	memory   *statemem.Account
	stateLog *statelog.Log // nil until InstallState
	detach   func()
}

// copiedState is the state of a complete Copy, which the shard uses in the next epoch instead of loading it from disk.
type copiedState struct {
	ownerEpoch uint64
	state      *shardstate.State
}

// BeginCopy takes exclusive use of a shard's directory. It fails unless the shard is moving to this broker in the given
// epoch. The caller must call Close on the result, and must do so promptly if the move is cancelled.
func (b *Backend) BeginCopy(key route.Key, epoch uint64) (*Copy, error) {
	s, sl := b.slot(key)
	if sl == nil {
		return nil, fmt.Errorf("incarnation %s: %w", key.Incarnation, catalog.ErrNotFound)
	}
	sl.dirMu.Lock()
	c := &Copy{b: b, entry: s.view.Load().entry, shard: int(key.Shard), slot: sl, producers: stream.NewProducerState()}
	c.memory = b.cfg.NewAccount(c.entry.Spec.Name)
	if p := c.entry.Places[key.Shard]; b.stream(key.Incarnation) != s || p.Epoch != epoch || p.Moving != b.cfg.Node || sl.shard.Load() != nil {
		return nil, errors.Join(errors.New("the shard is not moving to this broker"), c.Close())
	}
	return c, nil
}

func (c *Copy) dir() string { return datadir.ShardDir(c.b.cfg.DataDir, c.entry, c.shard) }

func (c *Copy) marker() datadir.Transfer {
	return datadir.Transfer{OwnerEpoch: c.entry.Places[c.shard].Epoch, To: c.b.cfg.Node}
}

// Complete reports whether an earlier attempt has finished this copy. Such a copy must not be modified, because the
// catalog can make this broker the owner at any moment.
func (c *Copy) Complete() (bool, error) {
	found, err := datadir.ReadTransfer(c.b.cfg.Volume, c.dir())
	if want := c.marker(); err != nil || found.OwnerEpoch != want.OwnerEpoch || found.To != want.To {
		return false, err
	}
	if c.slot.copied == nil || c.slot.copied.ownerEpoch != found.OwnerEpoch+1 { // another process finished the copy
		if intact, err := c.matches(found.Extent); !intact {
			return false, err
		}
	}
	return true, c.b.cfg.Volume.SyncDir(c.dir()) // the earlier attempt may have ended before the marker was durable
}

// matches reports whether the files still have the extent that the marker records. After a rollback, an earlier release
// may have begun to replace them without removing the marker.
func (c *Copy) matches(want *datadir.Extent) (bool, error) {
	cfg, err := c.b.cfg.CopyConfig(c.entry, c.shard)
	if err != nil || want == nil {
		return false, err
	}
	producers := stream.NewProducerState()
	cfg.First = c.entry.FirstOffsets[c.shard]
	cfg.OnRecover, cfg.RestoreState, cfg.SnapshotState = producers.Replay, producers.Restore, producers.Snapshot
	log, recovery, err := seglog.Open(cfg)
	if err != nil {
		return false, err
	}
	intact, hasState := recovery.Corruption == nil && log.Next() == want.End, log.Requires(seglog.FeatureState)
	if err := log.Close(); err != nil || !intact {
		return false, err
	}
	if !hasState {
		return want.Revision == 0, nil
	}
	revision, err := statelog.Dir{FS: cfg.FS, Shard: cfg.Dir}.Revision()
	if statelog.Lost(err) {
		return false, nil
	}
	return err == nil && revision == want.Revision, err
}

// HandedOver returns the extent that this broker handed over, if the directory still has the log of that handover.
// Otherwise it returns nil. Open overwrites such a log.
func (c *Copy) HandedOver() (*datadir.Extent, error) {
	found, err := datadir.ReadTransfer(c.b.cfg.Volume, c.dir())
	if err != nil || found.To == c.b.cfg.Node {
		return nil, err
	}
	return found.Extent, nil
}

// Open opens the log, and continues an earlier copy if possible. oldest is the owner's oldest offset.
func (c *Copy) Open(oldest uint64) error {
	b, e := c.b, c.entry
	cfg, err := b.cfg.CopyConfig(e, c.shard)
	if err != nil {
		return err
	}
	cfg.First = max(e.FirstOffsets[c.shard], oldest) // not Entry.NewLogOffset, which can be above the start of the owner's log
	cfg.OnRecover, cfg.RestoreState, cfg.SnapshotState = c.producers.Replay, c.producers.Restore, c.producers.Snapshot
	c.slot.copied = nil
	// If this broker owned the shard before, remove its marker and its journal, which would be replayed over the copy.
	err = errors.Join(datadir.RemoveTransferMarker(b.cfg.Volume, cfg.Dir), b.cfg.Journals.discard(e, c.shard), b.inventory(e, c.shard).Forget())
	if err != nil {
		return err
	}
	log, recovery, err := seglog.Open(cfg)
	if err == nil && recovery.Corruption != nil { // discard the corrupt copy and start with an empty log
		c.producers.Reset()
		if err = errors.Join(log.Close(), datadir.RemoveLog(cfg.FS, cfg.Dir)); err == nil {
			log, _, err = seglog.Open(cfg)
		}
	}
	if err != nil {
		return err
	}
	c.log = log
	log.SetRetention(backend.ShardRetention(&e.Spec))
	return nil
}

// Log returns the open log. Modify it only through the Copy.
func (c *Copy) Log() *seglog.Log { return c.log }

// Reset discards all records and restarts the log at base.
func (c *Copy) Reset(base uint64) error {
	c.producers.Reset()
	c.ownerProducers = nil
	return c.log.Reset(base)
}

// SetProducers supplies the owner's producer state as of an offset that the log has not passed. That state includes
// producers whose records the owner has already removed.
func (c *Copy) SetProducers(snapshot []byte, at uint64) error {
	c.ownerProducers, c.ownerProducersAt = snapshot, at
	return c.adoptProducers(c.log.Next())
}

func (c *Copy) adoptProducers(next uint64) error {
	snapshot := c.ownerProducers
	if snapshot == nil || next != c.ownerProducersAt {
		return nil
	}
	c.ownerProducers = nil
	return c.producers.Restore(snapshot)
}

// Accept applies the copy rule to the records that are to be appended next. If restart is true, the caller must call
// Reset instead.
func (c *Copy) Accept(records []seglog.Record, marks seglog.CompactionMarks) (restart bool, _ error) {
	if len(records) == 0 {
		return false, nil
	}
	return c.log.AcceptCopy(marks, records[len(records)-1].Next())
}

// Append appends records, and removes the segments below oldest, the owner's oldest offset.
func (c *Copy) Append(records []seglog.Record, oldest uint64) error {
	if err := c.log.Append(records); err != nil {
		return err
	}
	for i := range records {
		c.producers.Replay(records[i])
		if err := c.adoptProducers(records[i].Next()); err != nil {
			return err
		}
	}
	if oldest <= c.log.Oldest() {
		return nil
	}
	_, err := c.log.TrimTo(oldest)
	return err
}

// Checkpoint syncs the log and stores its oldest offset and producer state, so that opening the shard scans only the
// records appended afterwards. A log without records also stores newestMicros, the owner's newest append time.
func (c *Copy) Checkpoint(newestMicros int64) error {
	if c.log.Oldest() == c.log.Next() {
		if err := c.log.InheritNewestTime(newestMicros); err != nil {
			return err
		}
	}
	if err := c.log.SaveState(); err != nil {
		return err
	}
	return c.log.StoreOldest()
}

// State returns the key-value state copied so far.
func (c *Copy) State() *shardstate.State { return c.state }

// ReserveState is the shardstate.Reserver for a state that is being read for InstallState.
func (c *Copy) ReserveState(total int64) error { return c.memory.ReserveLoad(total) }

// InstallState durably replaces the key-value state.
func (c *Copy) InstallState(state *shardstate.State) error {
	if err := c.closeState(); err != nil {
		return err
	}
	cfg, detach, err := c.b.stateConfig(c.entry, c.shard, c.log)
	if err != nil {
		return err
	}
	c.state, c.detach = state, detach
	c.memory.Replace(state)
	if err := statelog.Install(cfg, state); err != nil {
		return err
	}
	c.stateLog, err = statelog.Resume(cfg)
	return err
}

// ApplyChanges durably applies a result of Shard.TakeChanges to the installed state.
func (c *Copy) ApplyChanges(encoded []byte, revision uint64) error {
	changes, err := shardstate.ParseChanges(encoded)
	if err != nil || len(changes) == 0 {
		return err
	}
	batch := c.state.Begin()
	for _, change := range changes {
		batch.Load(change)
	}
	batch.SetRevision(revision)
	c.state = batch.Finish()
	c.memory.Set(c.state)
	return c.stateLog.Amend(revision, changes)
}

// Finish makes the copy durable and marks it as complete. handovers is the owner's result of Backend.Handovers.
func (c *Copy) Finish(handovers map[string]datadir.Extent) error {
	extent := extentOf(c.log, c.log.Next(), c.state)
	if err := errors.Join(c.log.Sync(), c.closeFiles()); err != nil {
		return err
	}
	marker := c.marker()
	marker.Extent, marker.Handovers = &extent, make(map[string]datadir.Extent)
	maps.Copy(marker.Handovers, handovers)
	marker.Handovers[c.entry.Places[c.shard].Owner] = extent
	c.slot.copied = &copiedState{ownerEpoch: marker.OwnerEpoch + 1, state: c.state}
	return datadir.MarkTransferred(c.b.cfg.Volume, c.dir(), marker)
}

// Discard deletes a copy that is not complete, unless confirm returns an error for its extent.
func (c *Copy) Discard(ctx context.Context, confirm func(datadir.Extent) error) error {
	_ = c.closeFiles() // the files are about to be deleted, so it does not matter whether they were synced
	extent, err := c.b.measure(ctx, c.entry, c.shard)
	if err != nil {
		return err
	}
	if err := confirm(extent); err != nil {
		return err
	}
	return c.b.removeShard(c.entry, c.shard, c.slot)
}

// Close closes the files and releases the directory.
func (c *Copy) Close() error {
	defer c.b.cfg.Moves.Unused(backend.Key(c.entry, c.shard)) // the move may have been cancelled
	defer c.slot.dirMu.Unlock()
	defer c.memory.Close()
	return c.closeFiles()
}

func (c *Copy) closeState() (err error) {
	if c.stateLog != nil {
		err = c.stateLog.Close()
	}
	if c.detach != nil {
		c.detach()
	}
	c.stateLog, c.detach = nil, nil
	return err
}

func (c *Copy) closeFiles() error {
	if c.log == nil {
		return nil
	}
	return errors.Join(c.closeState(), c.log.Close())
}
