package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/format/statelog"
)

// Sweep completes a standalone broker's interrupted deletions before its streams are opened. A directory that is not in
// the catalog and has no DeletedMarker is only logged, because the catalog may be wrong.
func Sweep(volume, logs vfs.FS, dataDir string, entries []catalog.Entry, log *slog.Logger) error {
	// A case-insensitive file system lists a directory under the name of the first stream that used it.
	inCatalog := make(map[string]bool, len(entries))
	for i := range entries {
		inCatalog[strings.ToLower(StreamDir(dataDir, &entries[i]))] = true
	}
	dirs, err := StreamDirs(volume, dataDir)
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		_, err := volume.Stat(filepath.Join(dir, DeletedMarker))
		known, marked := inCatalog[strings.ToLower(dir)], err == nil
		if err != nil && known && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("broker: data directory: %w", err)
		}
		switch {
		case known && marked: // the broker stopped before deleting the catalog entry, so cancel the deletion
			if err := volume.Remove(filepath.Join(dir, DeletedMarker)); err != nil {
				return fmt.Errorf("broker: data directory: %w", err)
			}
		case known:
		case marked:
			if err := RemoveStream(volume, logs, dir); err != nil {
				log.Warn("failed to remove data of a deleted stream", slog.String("dir", dir), slog.Any("error", err))
			}
		default:
			log.Warn("ignoring data that belongs to no stream in the catalog", slog.String("dir", dir))
		}
	}
	return nil
}

// SweepTombstoned removes the directories of the incarnations that a cluster has deleted.
func SweepTombstoned(volume, logs vfs.FS, dataDir string, deleted func(incarnation string) bool) error {
	dirs, err := StreamDirs(volume, dataDir)
	for _, dir := range dirs {
		if deleted(filepath.Base(dir)) {
			err = errors.Join(err, RemoveStream(volume, logs, dir))
		}
	}
	return err
}

// RemoveLog removes a shard's log, state and inventory entry. It leaves unrelated files in place.
func RemoveLog(logs vfs.FS, dir string) error {
	if err := (inventory.Log{FS: logs, Dir: dir}).Forget(); err != nil {
		return fmt.Errorf("broker: remove data: %w", err)
	}
	if err := (statelog.Dir{FS: logs, Shard: dir}).Remove(); err != nil {
		return fmt.Errorf("broker: remove data: %w", err)
	}
	if err := seglog.Remove(logs, dir); !errors.Is(err, seglog.ErrUnrelatedFiles) {
		return err
	}
	return nil
}

// RemoveShard removes the directory of a shard that is not open. It leaves unrelated files in place.
func RemoveShard(volume, logs vfs.FS, dir string) error {
	if err := errors.Join(RemoveTransferMarker(volume, dir), removeIfExists(volume, filepath.Join(dir, servedMarker))); err != nil {
		return err
	}
	return RemoveLog(logs, dir)
}

// RemoveStream removes the directory of a deleted stream. It removes the deletion marker last and needs no free space.
// Unrelated files are left in place and cause an error.
func RemoveStream(volume, logs vfs.FS, dir string) error {
	entries, err := logs.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("broker: remove data: %w", err)
	}
	for _, e := range entries {
		if _, err := strconv.ParseUint(e.Name(), 10, 32); err != nil || !e.IsDir() {
			continue
		}
		if err := RemoveShard(volume, logs, filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	if err := UnmarkDeleted(volume, dir); err != nil {
		return err
	}
	return removeIfExists(volume, dir)
}
