package local

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/inventory"
)

// Shard is an open shard that this broker owns.
type Shard struct {
	backend.Shard

	dir        string             // the directory of Segments
	spec       catalog.StreamSpec // the settings in effect
	standby    bool               // whether retention is suspended
	fenced     atomic.Bool        // set when the shard stops accepting writes because of a move, deletion or close
	ownerEpoch atomic.Uint64

	changes  changeTracker
	fencedAt atomic.Pointer[time.Time] // nil unless the shard is fenced for a move
}

// OwnerEpoch returns the owner epoch in which the shard is served.
func (k *Shard) OwnerEpoch() uint64 { return k.ownerEpoch.Load() }

// openShard opens shard i of e. The caller holds sl.dirMu.
func (b *Backend) openShard(e *catalog.Entry, i int, sl *slot) (*Shard, error) {
	p, _ := b.assignment(e, i)
	k := &Shard{spec: e.Spec, standby: e.Mirror.Standby}
	k.ownerEpoch.Store(p.Epoch)
	copied := sl.copied
	if sl.copied = nil; copied != nil && copied.ownerEpoch != p.Epoch {
		copied = nil
	}
	k.Health = b.cfg.NewHealth(e, i)
	var err error
	if e.Spec.Durability == catalog.Memory {
		err = b.openMemory(k, e, i, sl.openedBefore)
	} else {
		k.Archive = archive{k}
		k.CheckCapacity = func() error { return cmp.Or(b.cfg.StateMemory.CheckWAL(), k.Health.SpaceError()) }
		err = b.openDurable(k, e, i, copied)
	}
	if err != nil {
		return nil, err
	}
	k.OpenedAt = k.Mark()
	return k, nil
}

func (b *Backend) openMemory(k *Shard, e *catalog.Entry, i int, reopen bool) error {
	used, err := b.servedBefore(e, i)
	if err != nil {
		return err
	}
	cfg := b.cfg.StoredShardConfig(&e.Spec, i)
	cfg.First = e.FirstOffsets[i]
	if used || reopen { // start after the reserved offsets, which may all have been assigned
		cfg.First = e.StartOffsets()[i]
	}
	name := e.Spec.Name
	cfg.Reserve = func(upTo uint64) (uint64, error) {
		limit, err := b.cfg.ReserveOffsets(name, uint32(i), upTo)
		if err != nil {
			k.Health.WriteFailed(err)
		} else {
			k.Health.WriteSucceeded()
		}
		return limit, err
	}
	if k.Shard.Shard, err = stream.Open(cfg, nil); err != nil {
		return err
	}
	if k.AssumeSealed(e.Epochs.Ended); e.Epochs.Sealing { // a seal may have been lost with the shard's memory
		k.AssumeSealed(e.Epochs.Current())
	}
	return nil
}

// servedBefore reports whether another process may have served a memory shard.
func (b *Backend) servedBefore(e *catalog.Entry, i int) (bool, error) {
	if b.cfg.Standalone != nil {
		if old := b.cfg.Standalone.ByIncarnation(e.Incarnation); old != nil && i < int(old.Spec.Shards) {
			return true, nil
		}
	}
	if e.Places == nil {
		return false, nil
	}
	first, err := datadir.MarkServed(b.cfg.Volume, datadir.ShardDir(b.cfg.DataDir, e, i))
	return !first || e.Places[i].Epoch != 1, err
}

func (b *Backend) openDurable(k *Shard, e *catalog.Entry, i int, copied *copiedState) error {
	logCfg, err := b.cfg.LogConfig(e, i)
	if err != nil {
		return err
	}
	k.dir = logCfg.Dir
	listed := b.inventory(e, i)
	if err := k.Health.CheckInventory(listed); err != nil {
		return err
	}
	transferred := false
	if e.Places != nil {
		if transferred, err = datadir.WasTransferred(b.cfg.Volume, logCfg.Dir, e, i); err != nil {
			return err
		}
	}
	cfg := b.cfg.StoredShardConfig(&e.Spec, i)
	cfg.Expire = func() {
		if err := k.Segments.Expire(); err != nil {
			k.Health.Log.Debug("failed to remove expired records", slog.Any("error", err))
		}
	}
	k.Shard.Shard, err = stream.Open(cfg, func(h stream.Hooks) (stream.Log, error) {
		journal, err := b.cfg.Journals.attachShard(e, i)
		if err != nil {
			return nil, err
		}
		logCfg.Journal, logCfg.Committed, logCfg.OnRecover = journal, h.Committed, h.OnRecover
		logCfg.RestoreState, logCfg.SnapshotState = h.RestoreState, h.SnapshotState
		if k.Segments, err = k.Health.OpenLog(logCfg); err != nil {
			journal.detach()
			return nil, err
		}
		journal.setLog(k.Segments)
		k.Health.CheckHeaders(k.Segments)
		b.finalizeFormatsOf(k)
		k.Health.InventoryUpdated(listed.Opened())
		closed := sync.OnceFunc(func() {
			journal.detach()
			k.Health.InventoryUpdated(b.cfg.RecordClosed(listed))
		})
		return b.withState(spaceCheckedLog{k.Health.Monitor(k.Segments, closed), k.Health, b.cfg.StateMemory}, e, i, k, copied, cfg.StateMemory, h.OnRecover)
	})
	if err != nil {
		cfg.StateMemory.Close()
		return err
	}
	k.applyRetention(e)
	k.CommitsBeforeSync.Store(logCfg.Fsync == seglog.FsyncInterval)
	if transferred { // reject writes, but leave the log open in case the destination fetches it again
		k.beginHandover()
		return k.Close(context.Background(), stream.EndShutdown)
	}
	return nil
}

// finalizeFormatsOf finalizes capability.Implicit on a standalone broker if the shard's log already uses that version's
// formats. Release 0.2.0 writes those formats without changing the stored version.
func (b *Backend) finalizeFormatsOf(k *Shard) {
	l := k.Segments
	if b.cfg.Node != "" || !l.Requires(seglog.FeatureMetadata) && !l.Requires(seglog.FeatureState) && !l.Punched() {
		return
	}
	if err := b.cfg.Capabilities.Require(capability.RecordMetadata); err != nil {
		k.Health.Log.Warn("failed to finalize the format version that the log uses", slog.Any("error", err))
	}
}

// spaceCheckedLog rejects appends while only reserved disk space is left. It admits offset gaps, because a forced
// recovery must finish before users can free space.
type spaceCheckedLog struct {
	stream.Log

	health *backend.Health
	memory *statemem.Pool
}

func (l spaceCheckedLog) Overflowing() bool { return stream.IsOverflowing(l.Log) }

func (l spaceCheckedLog) CompactionMarks() seglog.CompactionMarks {
	return stream.CompactionMarksOf(l.Log)
}

func (l spaceCheckedLog) checkSpace() error {
	if err := l.memory.CheckWAL(); err != nil {
		return err
	}
	return l.health.CheckSpace()
}

func (l spaceCheckedLog) Append(records []seglog.Record) error {
	if slices.ContainsFunc(records, func(r seglog.Record) bool { return r.Kind != seglog.KindGap }) {
		if err := l.checkSpace(); err != nil {
			return err
		}
	}
	return l.Log.Append(records)
}

func (b *Backend) inventory(e *catalog.Entry, shard int) inventory.Log {
	return inventory.Log{FS: b.cfg.FS, Dir: datadir.ShardDir(b.cfg.DataDir, e, shard)}
}

func (b *Backend) applySettings(k *Shard, e *catalog.Entry, i int) error {
	if e.Spec.Durability == catalog.Memory {
		k.AssumeSealed(e.Epochs.Ended)
	}
	if k.spec == e.Spec && k.standby == e.Mirror.Standby {
		return nil
	}
	if err := k.Reconfigure(b.cfg.ShardConfig(&e.Spec, i)); err != nil {
		return err
	}
	if k.Segments != nil {
		k.applyRetention(e)
		cfg, err := b.cfg.LogConfig(e, i)
		if err != nil {
			return err
		}
		k.CommitsBeforeSync.Store(cfg.Fsync == seglog.FsyncInterval)
		if err := k.Segments.Configure(cfg); err != nil {
			return err
		}
	}
	k.spec, k.standby = e.Spec, e.Mirror.Standby
	return nil
}

func (k *Shard) applyRetention(e *catalog.Entry) {
	k.Retain(k.Segments, backend.EnforcedRetention(e), func(err error) {
		k.Health.Log.Warn("failed to apply retention; retrying periodically", slog.Any("error", err))
	})
}
