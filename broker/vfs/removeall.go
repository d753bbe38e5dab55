package vfs

import (
	"path/filepath"
	"slices"
)

// RemoveAll removes a file, or a directory with its contents in reverse name order. It does not follow symbolic links.
func RemoveAll(fsys FS, name string) error {
	notEmpty := fsys.Remove(name)
	if notEmpty == nil {
		return nil
	}
	entries, err := fsys.ReadDir(name)
	if err != nil {
		return notEmpty
	}
	for _, e := range slices.Backward(entries) {
		if path := filepath.Join(name, e.Name()); e.IsDir() {
			err = RemoveAll(fsys, path)
		} else {
			err = fsys.Remove(path)
		}
		if err != nil {
			return err
		}
	}
	return fsys.Remove(name)
}
