package objstore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
)

// PartialSuffix ends the name of a file that an interrupted Put left in a directory.
const PartialSuffix = ".felix-partial"

type directory string

func (d directory) path(key string) string { return filepath.Join(string(d), filepath.FromSlash(key)) }

func (d directory) Put(ctx context.Context, key string, data []byte) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	dir := filepath.Dir(d.path(key))
	// The name is unique because concurrent backups can write the same key.
	f, err := os.CreateTemp(dir, "*"+PartialSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		if err = vfs.MkdirAllSync(vfs.OS, dir, 0o750); err == nil {
			f, err = os.CreateTemp(dir, "*"+PartialSuffix)
		}
	}
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), d.path(key))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return vfs.OS.SyncDir(dir)
}

func (d directory) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	f, err := os.Open(d.path(key))
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return readSized(f, info.Size(), limit)
}

func (d directory) List(_ context.Context, folder string) ([]Info, error) {
	entries, err := os.ReadDir(d.path(folder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var objects []Info
	for _, e := range entries {
		key := folder + "/" + e.Name()
		switch info, err := os.Stat(d.path(key)); {
		case errors.Is(err, fs.ErrNotExist): // deleted meanwhile
		case err != nil:
			return nil, err
		case info.Mode().IsRegular():
			objects = append(objects, Info{Key: key, Size: info.Size(), Modified: info.ModTime()})
		}
	}
	return objects, nil
}

func (d directory) Delete(ctx context.Context, key string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	switch err := os.Remove(d.path(key)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(d.path(key)))
}

func (directory) Close() {}
