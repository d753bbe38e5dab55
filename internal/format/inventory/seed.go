package inventory

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
)

// FromCatalog returns the logs of all Durable shards in a standalone broker's catalog, or nil if state is nil.
func FromCatalog(fsys vfs.FS, dataDir string, state *catalog.State) (logs []Log) {
	if state == nil {
		return nil
	}
	for e := range state.All() {
		if n := e.Spec.Name; e.Spec.Durability == catalog.Durable {
			for i := range int(e.Spec.Shards) {
				logs = append(logs, Log{FS: fsys, Dir: filepath.Join(dataDir, "streams", n.Tenant, n.Namespace, n.Stream, e.Incarnation, strconv.Itoa(i))})
			}
		}
	}
	return logs
}

// Seed creates a standalone broker's inventory from its catalog, if an earlier release or an
// incomplete copy left the directory without one.
func Seed(fsys vfs.FS, dataDir string, state *catalog.State) error {
	dir := filepath.Join(dataDir, Dir)
	if _, err := fsys.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := vfs.MkdirAllSync(fsys, dir, 0o750); err != nil {
		return err
	}
	for _, l := range FromCatalog(fsys, dataDir, state) {
		if err := l.Expect(); err != nil {
			return err
		}
	}
	return nil
}
