package objstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
)

// PartialSuffix is the suffix of the temporary files that Put writes. An interrupted Put leaves such a file behind.
const PartialSuffix = ".felix-partial"

// directory is a Store in the local directory with this path.
type directory string

func (d directory) path(key string) string { return filepath.Join(string(d), filepath.FromSlash(key)) }

func (d directory) Put(ctx context.Context, key string, data []byte) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	dir := filepath.Dir(d.path(key))
	// The temporary file needs a unique name, because concurrent backups can write the same key.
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

func (d directory) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	if ctx.Err() != nil {
		return nil, 0, context.Cause(ctx)
	}
	f, err := os.Open(d.path(key))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

func (d directory) List(ctx context.Context, folder string, visit func(Info)) error {
	dir, err := os.Open(d.path(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // the directory was only read, so a close error loses nothing
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(1024)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, name := range names {
			key := folder + "/" + name
			switch info, err := os.Stat(d.path(key)); {
			case errors.Is(err, fs.ErrNotExist): // the file was deleted after the directory was read
			case err != nil:
				return err
			case info.Mode().IsRegular():
				visit(Info{Key: key, Size: info.Size(), Modified: info.ModTime()})
			}
		}
	}
	return context.Cause(ctx)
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
