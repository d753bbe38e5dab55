package local

import (
	"context"
	"errors"
	"io/fs"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/route"
)

// Leftover is the directory of a Durable shard that this broker neither owns nor receives.
type Leftover struct {
	Entry *catalog.Entry
	// Place is the assignment under which the directory is unused.
	Place catalog.ShardPlace
	// Served reports that the directory's marker records a handover to another broker.
	Served bool
}

// unused reports whether a shard may have left data on this broker that its assignment no longer needs. Finishing and
// cancelling a move both raise the epoch, so a shard in its first epoch has left nothing.
func (b *Backend) unused(e *catalog.Entry, shard int) bool {
	if e.Places == nil || e.Spec.Durability != catalog.Durable || e.Deleting {
		return false
	}
	p := e.Places[shard]
	return p.Epoch > 1 && p.Owner != b.cfg.Node && p.Moving != b.cfg.Node
}

// lockUnused locks the dirMu of an unused shard and returns its slot and entry. It returns nil if the shard is in use.
// That includes a cancelled Copy that is still open, whose Close reports the shard as unused again.
func (b *Backend) lockUnused(key route.Key) (*slot, *catalog.Entry) {
	s, sl := b.slot(key)
	if sl == nil || !sl.dirMu.TryLock() {
		return nil, nil
	}
	e := s.view.Load().entry
	if b.stream(key.Incarnation) != s || !b.unused(e, int(key.Shard)) || sl.shard.Load() != nil {
		sl.dirMu.Unlock()
		return nil, nil
	}
	return sl, e
}

// FindLeftover returns the unused directory of a shard, and reports whether there is one.
func (b *Backend) FindLeftover(key route.Key) (_ Leftover, found bool, _ error) {
	sl, e := b.lockUnused(key)
	if sl == nil {
		return Leftover{}, false, nil
	}
	defer sl.dirMu.Unlock()
	shard := int(key.Shard)
	sl.copied = nil
	dir := datadir.ShardDir(b.cfg.DataDir, e, shard)
	if _, err := b.cfg.Volume.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return Leftover{}, false, nil
	}
	marker, err := datadir.ReadTransfer(b.cfg.Volume, dir)
	if err != nil {
		return Leftover{}, false, err
	}
	p := e.Places[shard]
	return Leftover{Entry: e, Place: p, Served: marker.To != "" && marker.To != b.cfg.Node}, p.Epoch > marker.OwnerEpoch, nil
}

// MeasureLeftover returns the extent of a directory that FindLeftover returned. It may read the whole log, so it takes no
// lock. The directory changes only after the assignment has changed, and RemoveLeftover then does nothing.
func (b *Backend) MeasureLeftover(ctx context.Context, key route.Key, l *Leftover) (datadir.Extent, error) {
	return b.measure(ctx, l.Entry, int(key.Shard))
}

// RemoveLeftover deletes a directory that FindLeftover returned, and reports whether it did. It does nothing if the
// shard's assignment has changed since.
func (b *Backend) RemoveLeftover(key route.Key, l *Leftover) (removed bool, _ error) {
	sl, e := b.lockUnused(key)
	if sl == nil {
		return false, nil
	}
	defer sl.dirMu.Unlock()
	if e.Places[key.Shard] != l.Place {
		return false, nil
	}
	err := b.removeShard(e, int(key.Shard), sl)
	return err == nil, err
}

// removeShard deletes the files and journals of a closed shard. The caller holds sl.dirMu.
func (b *Backend) removeShard(e *catalog.Entry, shard int, sl *slot) error {
	sl.copied = nil
	if err := b.cfg.Journals.Forget(e, shard); err != nil {
		return err
	}
	return datadir.RemoveShard(b.cfg.Volume, b.cfg.FS, datadir.ShardDir(b.cfg.DataDir, e, shard))
}
