package faultfs

import "maps"

// Clone returns a copy without faults or open files, as the next process would find it after a kill. Unlike CrashImage
// with Keep, the copy still loses its unsynced changes in a later power loss.
func (f *FS) Clone(seed uint64) *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	clone := New(seed)
	clone.root = cloner{}.cloneNode(f.root)
	return clone
}

// cloner maps nodes to their copies, so that a file with several names stays one file.
type cloner map[*node]*node

func (c cloner) cloneNode(n *node) *node {
	if out, ok := c[n]; ok || n == nil {
		return out
	}
	out := &node{isDir: n.isDir, data: n.data.clone(), disk: n.disk.clone(), dirty: maps.Clone(n.dirty), holes: maps.Clone(n.holes)}
	c[n] = out
	out.names, out.durable = c.cloneEntries(n.names), c.cloneEntries(n.durable)
	for _, s := range n.pending {
		out.pending = append(out.pending, c.cloneEntries(s))
	}
	return out
}

func (c cloner) cloneEntries(names map[string]*node) map[string]*node {
	out := maps.Clone(names)
	for name, n := range names {
		out[name] = c.cloneNode(n)
	}
	return out
}
