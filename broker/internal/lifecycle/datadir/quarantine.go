package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/format/inventory"
)

// A removed broker rejoins its cluster as a new instance, because its logs no longer match
// those of the other brokers. Its data is quarantined, not deleted: a forced removal may have
// abandoned shards that exist nowhere else. Package salvage returns those to service.

// removedMarker is the name to which the instance file is renamed to schedule a quarantine.
const removedMarker = "instance.removed"

// instanceData lists the files and directories that a quarantine moves. Others, such as certificates, stay in place.
var instanceData = []string{StreamsDir, inventory.Dir, RaftDir, WALDir, CatalogFile, cluster.BookName}

// MarkRemoved irrevocably schedules the data for quarantine, which Quarantine performs. It needs no free space.
func MarkRemoved(fsys vfs.FS, dir string) error {
	if err := fsys.Rename(filepath.Join(dir, InstanceFile), filepath.Join(dir, removedMarker)); err != nil {
		return fmt.Errorf("broker: quarantine data of a removed broker: %w", err)
	}
	return syncDir(fsys, dir)
}

// Quarantine moves the data into QuarantineDir if MarkRemoved has scheduled that, and otherwise does nothing. It
// resumes an interrupted move, and deletes earlier quarantined instances that have no records.
func Quarantine(fsys vfs.FS, dir string, log *slog.Logger) error {
	mark := filepath.Join(dir, removedMarker)
	text, err := vfs.ReadFile(fsys, mark)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	id := cmp.Or(strings.Trim(filepath.Base(strings.TrimSpace(string(text))), "."), "unknown")
	if err == nil {
		err = moveToQuarantine(fsys, dir, id)
	}
	if err != nil {
		return fmt.Errorf("broker: quarantine data of a removed broker: %w", err)
	}
	log.Warn("this broker was removed from its cluster and is joining as a new instance; its old data is quarantined",
		slog.String("instance", id), slog.String("directory", filepath.Join(dir, QuarantineDir, id)))
	return nil
}

func moveToQuarantine(fsys vfs.FS, dir, id string) error {
	all := filepath.Join(dir, QuarantineDir)
	before, err := fsys.ReadDir(all)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range before {
		if earlier := filepath.Join(all, e.Name()); e.Name() != id && isQuarantined(fsys, earlier) && !mayHaveRecords(fsys, earlier) {
			if err := vfs.RemoveAll(fsys, earlier); err != nil {
				return err
			}
		}
	}
	to := filepath.Join(all, id)
	if err := vfs.MkdirAllSync(fsys, to, dirPerm); err != nil {
		return err
	}
	for _, name := range instanceData {
		err := fsys.Rename(filepath.Join(dir, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a missing entry was never created or has already been moved
			return err
		}
	}
	if err := errors.Join(syncDir(fsys, to), syncDir(fsys, dir)); err != nil {
		return err
	}
	if err := fsys.Rename(filepath.Join(dir, removedMarker), filepath.Join(to, InstanceFile)); err != nil {
		return err
	}
	return errors.Join(syncDir(fsys, to), syncDir(fsys, dir))
}

// isQuarantined reports whether dir is named after its instance, as moveToQuarantine does. An administrator may have put
// anything else there, such as a data directory one level too deep.
func isQuarantined(fsys vfs.FS, dir string) bool {
	return Identify(fsys, dir).Instance == filepath.Base(dir)
}

// QuarantinedWithRecords returns the directories of the quarantined instances that still have shard logs. A broker
// that was drained, and had deleted its old copies before its removal, leaves none.
func QuarantinedWithRecords(fsys vfs.FS, dir string) (dirs []string, _ error) {
	instances, err := fsys.ReadDir(filepath.Join(dir, QuarantineDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("broker: list quarantined data: %w", err)
	}
	for _, e := range instances {
		if instance := filepath.Join(dir, QuarantineDir, e.Name()); mayHaveRecords(fsys, instance) {
			dirs = append(dirs, instance)
		}
	}
	return dirs, nil
}

// mayHaveRecords reports whether a data directory or its own quarantine has a shard log, or cannot be read.
func mayHaveRecords(fsys vfs.FS, dataDir string) bool {
	nested, err := Earlier(fsys, dataDir)
	return err != nil || mayHaveLogs(fsys, dataDir) || slices.ContainsFunc(nested, func(id Identity) bool { return mayHaveLogs(fsys, id.Dir) })
}

func mayHaveLogs(fsys vfs.FS, dataDir string) bool {
	streams, err := StreamDirs(fsys, dataDir)
	return err != nil || slices.ContainsFunc(streams, func(stream string) bool {
		shards, err := fsys.ReadDir(stream)
		return err != nil || slices.ContainsFunc(shards, func(shard fs.DirEntry) bool {
			return shard.IsDir() && mayHaveLog(fsys, filepath.Join(stream, shard.Name()))
		})
	})
}

// mayHaveLog reports whether a shard directory is unreadable or has a log. A transferred log counts, because the broker
// would have deleted it if the new owner had confirmed its own copy.
func mayHaveLog(fsys vfs.FS, shard string) bool {
	files, err := fsys.ReadDir(shard)
	isMarker := func(f fs.DirEntry) bool { return f.Name() == servedMarker }
	return err != nil || len(files) > 0 && !slices.ContainsFunc(files, isMarker)
}

func syncDir(fsys vfs.FS, dir string) error {
	if err := fsys.SyncDir(dir); err != nil {
		return fmt.Errorf("broker: sync %s: %w", dir, err)
	}
	return nil
}
