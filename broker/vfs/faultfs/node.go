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
type dirChange struct {
	entries nameChanges
	move    *move // set if the change is one half of a rename between directories
}

// nameChanges maps names to their new nodes. A nil node removes the name.
type nameChanges map[string]*node

func (e nameChanges) applyTo(dir map[string]*node) {
	for name, to := range e {
		if to == nil {
			delete(dir, name)
		} else {
			dir[name] = to
		}
	}
}

// move joins the two halves of a rename between directories. Both halves are pending, or neither is.
type move struct{ from, to *node }

func newDir() *node {
	return &node{isDir: true, names: map[string]*node{}, durable: map[string]*node{}}
}

func (n *node) applyChange(e nameChanges) { n.apply(dirChange{entries: e}) }

func (n *node) apply(c dirChange) {
	c.entries.applyTo(n.names)
	n.pending = append(n.pending, c)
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
