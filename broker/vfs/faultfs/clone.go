package faultfs

import "maps"

// Clone returns a copy without faults or open files, as the next process would find it after a kill. Unlike CrashImage
// with Keep, the copy still loses its unsynced changes in a later power loss.
func (f *FS) Clone(seed uint64) *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	clone := New(seed)
	clone.root = cloner{nodes: map[*node]*node{}, moves: map[*move]*move{}}.cloneNode(f.root)
	return clone
}

// cloner remembers its copies, so that a file with several names stays one file, and a rename stays one operation.
type cloner struct {
	nodes map[*node]*node
	moves map[*move]*move
}

func (c cloner) cloneNode(n *node) *node {
	if out, ok := c.nodes[n]; ok || n == nil {
		return out
	}
	out := &node{isDir: n.isDir, data: n.data.clone(), disk: n.disk.clone(), dirty: maps.Clone(n.dirty), holes: maps.Clone(n.holes)}
	c.nodes[n] = out
	out.names, out.durable = c.cloneEntries(n.names), c.cloneEntries(n.durable)
	for _, change := range n.pending {
		out.pending = append(out.pending, dirChange{entries: c.cloneEntries(change.entries), move: c.cloneMove(change.move)})
	}
	return out
}

func (c cloner) cloneMove(m *move) *move {
	if out, ok := c.moves[m]; ok || m == nil {
		return out
	}
	out := &move{}
	c.moves[m] = out
	out.from, out.to = c.cloneNode(m.from), c.cloneNode(m.to)
	return out
}

func (c cloner) cloneEntries(names map[string]*node) map[string]*node {
	out := maps.Clone(names)
	for name, n := range names {
		out[name] = c.cloneNode(n)
	}
	return out
}
