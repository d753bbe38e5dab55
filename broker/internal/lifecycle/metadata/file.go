package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/iolock"
)

// File is the Store of a standalone broker.
type File struct {
	Feed

	catalog *catalog.Catalog
	volume  vfs.FS
	dataDir string
	reserve *datadir.Reserve
	gate    *capability.Gate

	mu        iolock.Mutex // serializes catalog changes and guards deletions
	deletions map[catalog.Name]*deletion
}

// deletion is a stream deletion that is waiting for the shards' final offsets.
type deletion struct {
	done chan struct{}
	err  error // result of the deletion; set before the done channel is closed
}

// OpenFile opens the catalog in dataDir, or a catalog in memory if dataDir is empty.
func OpenFile(volume vfs.FS, dataDir string, maxStreams int, reserve *datadir.Reserve, gate *capability.Gate, log *slog.Logger, tracker *background.Tracker) (*File, error) {
	cfg := catalog.Config{InMemory: dataDir == "", MaxStreams: maxStreams, FS: reserve.FS(volume), Log: log, Background: tracker}
	if !cfg.InMemory {
		cfg.Path = filepath.Join(dataDir, datadir.CatalogFile)
		var err error
		if cfg.MustExist, err = datadir.HasStreams(volume, dataDir); err != nil {
			return nil, err
		}
	}
	c, err := catalog.Open(cfg)
	if err != nil {
		return nil, err
	}
	if !cfg.InMemory {
		if err := datadir.SyncExisting(volume, cfg.Path); err != nil {
			return nil, err
		}
	}
	f := &File{catalog: c, volume: volume, dataDir: dataDir, reserve: reserve, gate: gate, deletions: make(map[catalog.Name]*deletion)}
	for e := range c.State().All() {
		f.Add(e.Spec.Name)
	}
	return f, nil
}

// State returns the stored catalog.
func (f *File) State() *catalog.State { return f.catalog.State() }

// Lookup implements Store.
func (f *File) Lookup(name catalog.Name) *catalog.Entry {
	f.mu.Lock()
	defer f.mu.Unlock()
	e := f.State().Lookup(name)
	if e == nil || f.deletions[name] == nil {
		return e
	}
	deleting := *e
	deleting.Deleting = true
	return &deleting
}

// applyChange waits for any deletion of the stream, runs apply under mu, and on success reports the stream as changed.
func (f *File) applyChange(ctx context.Context, name catalog.Name, apply func() error) error {
	f.mu.Lock()
	for d := f.deletions[name]; d != nil; d = f.deletions[name] {
		f.mu.Unlock()
		if err := d.wait(ctx); err != nil {
			return err
		}
		f.mu.Lock()
	}
	defer f.mu.Unlock()
	if err := apply(); err != nil {
		return err
	}
	f.Add(name)
	return nil
}

func (d *deletion) wait(ctx context.Context) error {
	select {
	case <-d.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("broker: wait for stream deletion: %w", context.Cause(ctx))
	}
}

// Create implements Store.
func (f *File) Create(ctx context.Context, cmd catalog.CreateStream) (*catalog.Entry, bool, error) {
	var e catalog.Entry
	var created bool
	err := f.applyChange(ctx, cmd.Spec.Name, func() (err error) {
		if err := f.gate.Require(catalog.Requires(cmd)); err != nil {
			return err
		}
		e, created, err = f.catalog.CreateFrom(cmd)
		return err
	})
	return &e, created, err
}

// Update implements Store.
func (f *File) Update(ctx context.Context, name catalog.Name, change catalog.Change) (*catalog.Entry, error) {
	var e catalog.Entry
	err := f.applyChange(ctx, name, func() (err error) {
		current := f.State().Lookup(name)
		if current == nil {
			return NotFound(name)
		}
		if err := checkChange(&current.Spec, change); err != nil {
			return err
		}
		if err := f.gate.Require(catalog.Requires(catalog.UpdateStream{Name: name, Change: change})); err != nil {
			return err
		}
		e, err = f.catalog.Update(name, change)
		return err
	})
	return &e, err
}

// Delete implements Store.
func (f *File) Delete(ctx context.Context, name catalog.Name, only catalog.Condition) error {
	d := &deletion{done: make(chan struct{})}
	err := f.applyChange(ctx, name, func() error {
		e := f.State().Lookup(name)
		if e == nil {
			return NotFound(name)
		}
		if err := only.Holds(e); err != nil {
			return fmt.Errorf("broker: delete %s: %w", name.Describe(), err)
		}
		f.deletions[name] = d
		return nil
	})
	if err != nil {
		return err
	}
	if err := d.wait(ctx); err != nil {
		return err
	}
	return d.err
}

// ReportEnds implements Store. ends must list every shard in order. A failure cancels the deletion.
func (f *File) ReportEnds(_ context.Context, e *catalog.Entry, ends []catalog.ShardEnd) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := e.Spec.Name
	d := f.deletions[name]
	if d == nil {
		return fmt.Errorf("broker: stream %s is not being deleted", name)
	}
	d.err = f.writeTombstone(e, ends)
	delete(f.deletions, name)
	f.Add(name)
	close(d.done)
	return d.err
}

// writeTombstone deletes a stream from the catalog. It first marks the stream's directory as deleted, so that the
// directory can be recognized and removed after a crash.
func (f *File) writeTombstone(e *catalog.Entry, ends []catalog.ShardEnd) error {
	dir, onDisk := datadir.StreamDir(f.dataDir, e), e.Spec.Durability == catalog.Durable
	if onDisk {
		if err := f.reserve.Do(func() error { return datadir.MarkDeleted(f.volume, dir) }); err != nil {
			return fmt.Errorf("broker: delete %s: %w", e.Spec.Name.Describe(), err)
		}
	}
	offsets := make([]uint64, len(ends))
	for i, end := range ends {
		offsets[i] = end.End
	}
	_, err := f.catalog.Delete(e.Spec.Name, offsets)
	if err != nil && onDisk {
		err = errors.Join(err, datadir.UnmarkDeleted(f.volume, dir))
	}
	return err
}

// ReserveOffsets ensures that a memory shard's offsets below upTo are never reused, and returns the reserved limit.
func (f *File) ReserveOffsets(name catalog.Name, shard uint32, upTo uint64) (uint64, error) {
	return f.catalog.Reserve(name, shard, upTo)
}

// StoreKafkaGroups stores the members of Kafka groups.
func (f *File) StoreKafkaGroups(cmd catalog.StoreKafkaGroups) error {
	return f.catalog.StoreKafkaGroups(cmd)
}

// LatestState is like State, because a standalone broker has the only catalog.
func (f *File) LatestState(context.Context) (*catalog.State, error) { return f.State(), nil }

// MergeRevocations stores revocations and lifts.
func (f *File) MergeRevocations(_ context.Context, cmd catalog.MergeRevocations) error {
	if err := f.gate.Require(catalog.Requires(cmd)); err != nil {
		return err
	}
	return f.catalog.MergeRevocations(cmd)
}

// MergeSignOuts stores and expires sign-outs.
func (f *File) MergeSignOuts(_ context.Context, cmd catalog.MergeSignOuts) error {
	if err := f.gate.Require(catalog.Requires(cmd)); err != nil {
		return err
	}
	return f.catalog.MergeSignOuts(cmd)
}

// NotFound returns the error for a stream that does not exist.
func NotFound(name catalog.Name) error {
	return fmt.Errorf("broker: %s: %w", name.Describe(), catalog.ErrNotFound)
}
