package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
)

// SyncExisting makes a file and its name durable, if the file exists. Call it before relying on a file of the previous
// process, which may have been killed before it synced. A read-only disk is not an error, because the broker must
// still start and serve reads.
func SyncExisting(fsys vfs.FS, path string) error {
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = cmp.Or(f.Datasync(), f.Close(), fsys.SyncDir(filepath.Dir(path)))
	}
	if err != nil && !vfs.IsReadOnly(err) {
		return fmt.Errorf("broker: sync %s: %w", path, err)
	}
	return nil
}
