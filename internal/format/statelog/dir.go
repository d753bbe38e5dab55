package statelog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/format/shardstate"
)

// DirName is the name of the state directory in a shard's directory.
const DirName = seglog.StateDirName

const dirPerm = 0o750

// Dir locates the state of a shard.
type Dir struct {
	FS vfs.FS
	// Shard is the directory of the shard's log.
	Shard string
}

func (d Dir) path() string         { return filepath.Join(d.Shard, DirName) }
func (d Dir) snapshotPath() string { return filepath.Join(d.path(), "snapshot") }

// Save durably replaces the snapshot. Calls must not overlap.
func (d Dir) Save(s shardstate.Snapshot) error {
	if err := vfs.MkdirAllSync(d.FS, d.path(), dirPerm); err != nil {
		return err
	}
	if err := d.replaceSnapshot(s); err != nil {
		return err
	}
	return d.FS.SyncDir(d.path())
}

// replaceSnapshot atomically replaces the snapshot, which becomes durable with the next sync of the directory.
func (d Dir) replaceSnapshot(s shardstate.Snapshot) error {
	temp := d.snapshotPath() + vfs.TempSuffix
	f, err := d.FS.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	if err = s.Encode(io.NewOffsetWriter(f, 0)); err == nil {
		err = f.Datasync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.FS.Rename(temp, d.snapshotPath())
	}
	if err != nil {
		_ = d.FS.Remove(temp) // a leftover file is harmless, because the next Save truncates it
	}
	return err
}

// Load reads and verifies the snapshot. Use [Lost] to tell whether an error means that it is missing or corrupt.
func (d Dir) Load() (shardstate.Snapshot, error) { return d.LoadWithin(nil) }

// LoadWithin is like Load, but reserves the state's memory as it reads. It first reserves the size of the file, so it does
// not read a snapshot that cannot fit.
func (d Dir) LoadWithin(memory shardstate.Reserver) (s shardstate.Snapshot, err error) {
	if memory != nil {
		info, err := d.FS.Stat(d.snapshotPath())
		if err == nil {
			err = memory(info.Size())
		}
		if err != nil {
			return s, err
		}
	}
	err = d.read(func(r io.Reader) (err error) {
		s, err = shardstate.LoadSnapshot(r, memory)
		return err
	})
	return s, err
}

// Verify checks the snapshot without loading it into memory.
func (d Dir) Verify() error {
	_, _, err := d.Describe()
	return err
}

// Describe verifies the snapshot without loading it into memory, and returns its revision and position.
func (d Dir) Describe() (revision uint64, position []byte, err error) {
	err = d.read(func(r io.Reader) (err error) {
		revision, position, err = shardstate.ScanSnapshot(r, func(shardstate.Change) {})
		return err
	})
	return revision, position, err
}

func (d Dir) read(decode func(io.Reader) error) error {
	f, err := d.FS.OpenFile(d.snapshotPath(), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // the file was only read, so a close error is harmless
	if err := decode(io.NewSectionReader(f, 0, math.MaxInt64)); err != nil {
		return fmt.Errorf("%s: %w", d.snapshotPath(), err)
	}
	return nil
}

// Lost reports whether an error means that the stored state is missing or corrupt.
func Lost(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, shardstate.ErrCorrupt)
}

// Remove deletes the state of a closed shard, if it has any. It leaves unrelated files in place.
func (d Dir) Remove() error {
	if _, err := d.FS.Stat(d.path()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := d.FS.Remove(d.snapshotPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := seglog.Remove(d.FS, d.path()); !errors.Is(err, seglog.ErrUnrelatedFiles) {
		return err
	}
	return nil
}
