package faultfs

import (
	"io/fs"
	"time"
)

// node is a file or a directory.
type node struct {
	isDir bool

	// Fields of a file.
	data  contents           // visible contents
	disk  contents           // durable contents
	dirty map[int64]struct{} // sectors that the next sync copies from data to disk

	holes map[int64]struct{} // sectors of data that were punched and do not count against SetSpace

	syncFailures int // number of failed syncs, by which other handles detect that they must report an error

	// Fields of a directory.
	names   map[string]*node // visible entries
	durable map[string]*node // durable entries
	pending []dirChange      // changes since the last SyncDir, in order
}

// dirChange is one atomic change to a directory's entries.
type dirChange map[string]*node // a nil node removes the name

func newDir() *node {
	return &node{isDir: true, names: map[string]*node{}, durable: map[string]*node{}}
}

func (n *node) applyChange(s dirChange) {
	for name, to := range s {
		if to == nil {
			delete(n.names, name)
		} else {
			n.names[name] = to
		}
	}
	n.pending = append(n.pending, s)
}

type fileInfo struct {
	name string
	size int64
	mode fs.FileMode
}

func infoOf(name string, n *node) fileInfo {
	if n.isDir {
		return fileInfo{name: name, mode: fs.ModeDir | 0o755}
	}
	return fileInfo{name: name, size: n.data.size, mode: 0o644}
}

func (i fileInfo) Name() string { return i.name }

func (i fileInfo) Size() int64 { return i.size }

func (i fileInfo) Mode() fs.FileMode { return i.mode }

func (i fileInfo) ModTime() time.Time { return time.Time{} }

func (i fileInfo) IsDir() bool { return i.mode.IsDir() }

func (i fileInfo) Sys() any { return nil }
