package simcluster

import (
	"path"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// CopyToQuarantine copies the data directory of another volume to removed/name in the node's data directory, as an
// administrator does to return its shards. It omits the reserved space.
func (n *Node) CopyToQuarantine(from *faultfs.FS, name string) {
	n.c.t.Helper()
	testkit.Must(n.c.t, copyDir(from, DataDir, n.disk, path.Join(DataDir, "removed", name)))
}

func copyDir(from vfs.FS, src string, to vfs.FS, dst string) error {
	entries, err := from.ReadDir(src)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(to, dst, 0o750); err != nil {
		return err
	}
	for _, entry := range entries {
		src, dst := path.Join(src, entry.Name()), path.Join(dst, entry.Name())
		switch {
		case entry.IsDir():
			err = copyDir(from, src, to, dst)
		case entry.Name() != "reserve":
			err = copyFile(from, src, to, dst)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func copyFile(from vfs.FS, src string, to vfs.FS, dst string) error {
	data, err := vfs.ReadFile(from, src)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(to, dst, data, 0o640)
}
