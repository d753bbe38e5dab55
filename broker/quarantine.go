package broker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/vfs"
)

// A broker that was removed from its cluster, and is to join it again, does so as another
// one: with a new instance and without what it had. The others have gone on without its
// logs, and would be misled by them. What it had is quarantined, not deleted: a removal by
// force may have given up shards that were only there.

const (
	// removedMark is what the file instance is renamed to when the data is to be quarantined.
	// From then on there is no way back: whoever opens the data directory goes on with it.
	removedMark = "instance.removed"
	// removedName is the directory in which data is quarantined, by instance.
	removedName = "removed"
)

// errQuarantine says that the data was marked: the next start joins as a new broker.
var errQuarantine = errors.New("at its next start this broker quarantines its old data and joins as a new instance")

// ofMembership is what a broker has because it is this one. The rest of the directory is
// the host's: its lock, its certificate, its key of stateless resets.
var ofMembership = []string{streamsName, raftName, walName, catalogName, cluster.BookName}

// markRemoved decides that the data is to be quarantined. It takes no room on the disk.
func markRemoved(dir string) error {
	if err := os.Rename(filepath.Join(dir, instanceName), filepath.Join(dir, removedMark)); err != nil {
		return fmt.Errorf("broker: quarantine data of a removed broker: %w", err)
	}
	return syncDir(dir)
}

// quarantine does what markRemoved has decided, or goes on with it after a crash. What was
// quarantined before goes: it would fill the disk otherwise.
func quarantine(dir string, log *slog.Logger) error {
	mark := filepath.Join(dir, removedMark)
	text, err := os.ReadFile(mark)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	id := cmp.Or(strings.Trim(filepath.Base(strings.TrimSpace(string(text))), "."), "unknown")
	if err == nil {
		err = moveToQuarantine(dir, id)
	}
	if err != nil {
		return fmt.Errorf("broker: quarantine data of a removed broker: %w", err)
	}
	log.Warn("this broker was removed from its cluster and is joining as a new instance; its old data is quarantined and can be deleted",
		slog.String("instance", id), slog.String("directory", filepath.Join(dir, removedName, id)))
	return nil
}

func moveToQuarantine(dir, id string) error {
	all := filepath.Join(dir, removedName)
	before, err := os.ReadDir(all)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range before {
		if e.Name() != id {
			if err := os.RemoveAll(filepath.Join(all, e.Name())); err != nil {
				return err
			}
		}
	}
	to := filepath.Join(all, id)
	if err := vfs.MkdirAllSync(vfs.OS, to, dirPerm); err != nil {
		return err
	}
	for _, name := range ofMembership {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // it had none, or it was moved already
			return err
		}
	}
	if err := errors.Join(syncDir(to), syncDir(dir)); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(dir, removedMark), filepath.Join(to, instanceName)); err != nil {
		return err
	}
	return errors.Join(syncDir(to), syncDir(dir))
}

func syncDir(dir string) error {
	if err := vfs.OS.SyncDir(dir); err != nil {
		return fmt.Errorf("broker: sync %s: %w", dir, err)
	}
	return nil
}
