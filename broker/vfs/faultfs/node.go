package faultfs

import (
	"io/fs"
	"time"
)

// node is a file or a directory.
type node struct {
	dir bool

	// Fields of a file.
	data  []byte             // visible contents
	disk  []byte             // durable contents
	dirty map[int64]struct{} // sectors that the next sync copies from data to disk

	holes map[int64]struct{} // sectors of data that use no space

	failures int // number of failed syncs

	// Fields of a directory.
	names   map[string]*node // visible entries
	durable map[string]*node // durable entries
	pending []step           // changes since the last SyncDir, in order
}

// dirChange is one atomic change to a directory's entries.
type step map[string]*node // a nil node removes the name

func newDir() *node {
	return &node{dir: true, names: map[string]*node{}, durable: map[string]*node{}}
}

func (n *node) change(s step) {
	for name, to := range s {
		if to == nil {
			delete(n.names, name)
		} else {
			n.names[name] = to
		}
	}
	n.pending = append(n.pending, s)
}

type info struct {
	name string
	size int64
	mode fs.FileMode
}

func infoOf(name string, n *node) info {
	if n.dir {
		return info{name: name, mode: fs.ModeDir | 0o755}
	}
	return info{name: name, size: int64(len(n.data)), mode: 0o644}
}

func (i info) Name() string { return i.name }

func (i info) Size() int64 { return i.size }

func (i info) Mode() fs.FileMode { return i.mode }

func (i info) ModTime() time.Time { return time.Time{} }

func (i info) IsDir() bool { return i.mode.IsDir() }

func (i info) Sys() any { return nil }
