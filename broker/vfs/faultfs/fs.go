package faultfs

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"felix.dev/felix/broker/vfs"
)

// FS is an in-memory vfs.FS with fault injection. Create one with New.
type FS struct {
	mu                   sync.Mutex // guards all fields and all nodes
	root                 *node
	rng                  *rand.Rand
	faults               []*Fault
	holds                []*hold
	counts               Counts
	openFiles            int
	spaceLimit           int64 // limit on the total file size; negative means no limit
	readOnly             bool
	writebackProbability float64
}

var _ vfs.FS = (*FS)(nil)

// New returns a file system with an empty root directory. seed determines the random choices of SetWriteback.
func New(seed uint64) *FS {
	return &FS{root: newDir(), rng: newRand(seed), spaceLimit: -1}
}

func newRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) } //nolint:gosec // tests must be reproducible

func pathErr(op Op, name string, err error) error {
	return &fs.PathError{Op: op.String(), Path: name, Err: err}
}

func splitPath(name string) []string {
	clean := strings.Trim(filepath.ToSlash(filepath.Clean(name)), "/")
	if clean == "." || clean == "" {
		return nil
	}
	return strings.Split(clean, "/")
}

func (f *FS) find(name string) (*node, error) {
	n := f.root
	for _, part := range splitPath(name) {
		if !n.isDir {
			return nil, syscall.ENOTDIR
		}
		next, ok := n.names[part]
		if !ok {
			return nil, syscall.ENOENT
		}
		n = next
	}
	return n, nil
}

// parent returns the directory that contains name, and the last element of name.
func (f *FS) parent(name string) (*node, string, error) {
	parts := splitPath(name)
	if len(parts) == 0 {
		return nil, "", syscall.EINVAL
	}
	n, err := f.find(strings.Join(parts[:len(parts)-1], "/"))
	if err != nil {
		return nil, "", err
	}
	if !n.isDir {
		return nil, "", syscall.ENOTDIR
	}
	return n, parts[len(parts)-1], nil
}

// beginOp counts an operation and returns its injected error, if any. If write is set, it also fails on a read-only
// file system. It returns with mu held.
func (f *FS) beginOp(op Op, name string, write bool) error {
	if fault := f.enter(op, name); fault != nil {
		return pathErr(op, name, fault.Err)
	}
	if write && f.readOnly {
		return pathErr(op, name, syscall.EROFS)
	}
	return nil
}

// OpenFile implements vfs.FS.
func (f *FS) OpenFile(name string, flag int, _ fs.FileMode) (vfs.File, error) {
	writable := flag&(os.O_WRONLY|os.O_RDWR) != 0
	err := f.beginOp(OpOpen, name, writable)
	defer f.mu.Unlock()
	if err != nil {
		return nil, err
	}
	dir, base, err := f.parent(name)
	if err != nil {
		return nil, pathErr(OpOpen, name, err)
	}
	n, ok := dir.names[base]
	switch {
	case ok && n.isDir:
		return nil, pathErr(OpOpen, name, syscall.EISDIR)
	case ok && flag&os.O_CREATE != 0 && flag&os.O_EXCL != 0:
		return nil, pathErr(OpOpen, name, syscall.EEXIST)
	case !ok && flag&os.O_CREATE == 0:
		return nil, pathErr(OpOpen, name, syscall.ENOENT)
	case !ok:
		n = &node{dirty: map[int64]struct{}{}}
		dir.applyChange(nameChanges{base: n})
	}
	if flag&os.O_TRUNC != 0 && writable {
		n.truncate(0)
	}
	f.openFiles++
	return &file{fs: f, node: n, name: name, writable: writable, reportedFailures: n.syncFailures}, nil
}

// Rename implements vfs.FS.
func (f *FS) Rename(oldName, newName string) error {
	err := f.beginOp(OpRename, newName, true)
	defer f.mu.Unlock()
	if err != nil {
		return err
	}
	from, oldBase, err := f.parent(oldName)
	if err != nil {
		return pathErr(OpRename, oldName, err)
	}
	n, ok := from.names[oldBase]
	if !ok {
		return pathErr(OpRename, oldName, syscall.ENOENT)
	}
	to, newBase, err := f.parent(newName)
	if err != nil {
		return pathErr(OpRename, newName, err)
	}
	if target, ok := to.names[newBase]; ok && (target.isDir || n.isDir) {
		return pathErr(OpRename, newName, syscall.EEXIST)
	}
	if from == to {
		if oldBase != newBase {
			from.applyChange(nameChanges{oldBase: nil, newBase: n})
		}
		return nil
	}
	m := &move{from: from, to: to}
	to.apply(dirChange{entries: nameChanges{newBase: n}, move: m})
	from.apply(dirChange{entries: nameChanges{oldBase: nil}, move: m})
	return nil
}

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error {
	err := f.beginOp(OpRemove, name, true)
	defer f.mu.Unlock()
	if err != nil {
		return err
	}
	dir, base, err := f.parent(name)
	if err != nil {
		return pathErr(OpRemove, name, err)
	}
	n, ok := dir.names[base]
	if !ok {
		return pathErr(OpRemove, name, syscall.ENOENT)
	}
	if n.isDir && len(n.names) > 0 {
		return pathErr(OpRemove, name, syscall.ENOTEMPTY)
	}
	dir.applyChange(nameChanges{base: nil})
	return nil
}

// Link implements vfs.FS.
func (f *FS) Link(oldName, newName string) error {
	err := f.beginOp(OpLink, newName, true)
	defer f.mu.Unlock()
	if err != nil {
		return err
	}
	n, err := f.find(oldName)
	if err == nil && n.isDir {
		err = syscall.EPERM
	}
	if err != nil {
		return pathErr(OpLink, oldName, err)
	}
	dir, base, err := f.parent(newName)
	if err == nil && dir.names[base] != nil {
		err = syscall.EEXIST
	}
	if err != nil {
		return pathErr(OpLink, newName, err)
	}
	dir.applyChange(nameChanges{base: n})
	return nil
}

// MkdirAll implements vfs.FS.
func (f *FS) MkdirAll(name string, _ fs.FileMode) error {
	err := f.beginOp(OpMkdir, name, true)
	defer f.mu.Unlock()
	if err != nil {
		return err
	}
	n := f.root
	for _, part := range splitPath(name) {
		next, ok := n.names[part]
		if !ok {
			next = newDir()
			n.applyChange(nameChanges{part: next})
		}
		if !next.isDir {
			return pathErr(OpMkdir, name, syscall.ENOTDIR)
		}
		n = next
	}
	return nil
}

// ReadDir implements vfs.FS.
func (f *FS) ReadDir(name string) ([]fs.DirEntry, error) {
	err := f.beginOp(OpReadDir, name, false)
	defer f.mu.Unlock()
	if err != nil {
		return nil, err
	}
	n, err := f.find(name)
	if err == nil && !n.isDir {
		err = syscall.ENOTDIR
	}
	if err != nil {
		return nil, pathErr(OpReadDir, name, err)
	}
	entries := make([]fs.DirEntry, 0, len(n.names))
	for base, child := range n.names {
		entries = append(entries, fs.FileInfoToDirEntry(infoOf(base, child)))
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, nil
}

// Stat implements vfs.FS.
func (f *FS) Stat(name string) (fs.FileInfo, error) {
	err := f.beginOp(OpStat, name, false)
	defer f.mu.Unlock()
	if err != nil {
		return nil, err
	}
	n, err := f.find(name)
	if err != nil {
		return nil, pathErr(OpStat, name, err)
	}
	return infoOf(filepath.Base(name), n), nil
}

// SyncDir implements vfs.FS.
func (f *FS) SyncDir(name string) error {
	err := f.beginOp(OpSyncDir, name, false)
	defer f.mu.Unlock()
	if err != nil {
		return err
	}
	n, err := f.find(name)
	if err == nil && !n.isDir {
		err = syscall.ENOTDIR
	}
	if err == nil && f.readOnly && len(n.pending) > 0 {
		err = syscall.EROFS
	}
	if err != nil {
		return pathErr(OpSyncDir, name, err)
	}
	for len(n.pending) > 0 {
		n.persistOldestChange()
	}
	n.pending = nil // releases the removed files
	return nil
}

// Used returns the space that counts against SetSpace.
func (f *FS) Used() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.usedBytes()
}

func (f *FS) usedBytes() int64 {
	seen := map[*node]bool{}
	var walk func(n *node) int64
	walk = func(n *node) int64 {
		if seen[n] {
			return 0
		}
		seen[n] = true
		total := n.data.size - int64(len(n.holes))*sectorLen
		for _, child := range n.names {
			total += walk(child)
		}
		return total
	}
	return walk(f.root)
}
