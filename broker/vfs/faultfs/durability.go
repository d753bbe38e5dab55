package faultfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

func (n *node) markDirty(from, to int64) {
	for s := from / sectorLen; s*sectorLen < to; s++ {
		n.dirty[s] = struct{}{}
		delete(n.holes, s)
	}
}

func (n *node) write(b []byte, off int64) {
	n.data.writeAt(b, off)
	n.markDirty(off, off+int64(len(b)))
}

func (n *node) truncate(size int64) {
	oldLen := n.data.size
	n.data.resize(size)
	// Mark the resized range dirty. A power loss can then restore the range's old contents, until the next sync
	// overwrites them. That holds even if the file grows again in between.
	n.markDirty(min(size, oldLen), max(size, oldLen))
}

func (n *node) punch(from, to int64) {
	if to = min(to, n.data.size); from >= to {
		return
	}
	n.data.zero(from, to)
	n.markDirty(from, to)
	if n.holes == nil {
		n.holes = map[int64]struct{}{}
	}
	for s := (from + sectorLen - 1) / sectorLen; s < to/sectorLen; s++ {
		n.holes[s] = struct{}{}
	}
}

// persistSector copies sector s to the durable contents. It does not change the durable file size.
func (n *node) persistSector(s int64) {
	from := s * sectorLen
	if to := min(from+sectorLen, n.data.size, n.disk.size); from < to {
		copy(n.disk.edit(from, to), n.data.view(from, to))
	}
}

func (n *node) sync() {
	n.disk.resize(n.data.size)
	for s := range n.dirty {
		n.persistSector(s)
	}
	clear(n.dirty)
}

// persistOldestChange makes a directory's oldest pending change durable. For a rename between directories, it also
// persists the other directory's changes up to the other half, as a journal does.
func (n *node) persistOldestChange() {
	change := n.pending[0]
	n.pending = n.pending[1:]
	change.entries.applyTo(n.durable)
	if change.move == nil {
		return
	}
	isOtherHalf := func(c dirChange) bool { return c.move == change.move }
	for _, dir := range []*node{change.move.from, change.move.to} {
		for slices.ContainsFunc(dir.pending, isOtherHalf) {
			dir.persistOldestChange()
		}
	}
}

// dirtySectors returns the dirty sectors in ascending order, so that a seed gives reproducible results.
func (n *node) dirtySectors() []int64 { return slices.Sorted(maps.Keys(n.dirty)) }

// writeBack makes a random range of the dirty sectors durable.
func (n *node) writeBack(rng *rand.Rand) {
	dirty := n.dirtySectors()
	from := rng.IntN(len(dirty))
	run := dirty[from : from+1+rng.IntN(len(dirty)-from)]
	if end := min((run[len(run)-1]+1)*sectorLen, n.data.size); end > n.disk.size {
		n.disk.resize(end)
	}
	for _, s := range run {
		n.persistSector(s)
		delete(n.dirty, s)
	}
}

// Policy selects which unsynced changes survive a power loss. See the package documentation.
type Policy uint8

// The crash policies.
const (
	Drop Policy = iota
	Keep
	Random
)

// CrashImage returns a new file system, without faults, with the contents that would survive a power loss now.
// seed determines the choices of the Random policy.
func (f *FS) CrashImage(p Policy, seed uint64) *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	image := New(seed)
	c := crashImager{policy: p, rng: newRand(seed), images: map[*node]*node{}, moves: map[*move]bool{}}
	image.root = c.image(f.root)
	return image
}

type crashImager struct {
	policy Policy
	rng    *rand.Rand
	images map[*node]*node // maps nodes to their images, which preserves hard links
	moves  map[*move]bool  // whether each rename between directories survives
}

func (c *crashImager) survives() bool { return c.rng.IntN(2) == 0 }

func (c *crashImager) changeSurvives(change dirChange) bool {
	if change.move == nil {
		return c.survives()
	}
	if _, decided := c.moves[change.move]; !decided {
		c.moves[change.move] = c.survives()
	}
	return c.moves[change.move]
}

func (c *crashImager) image(n *node) *node {
	if out, ok := c.images[n]; ok {
		return out
	}
	out := &node{isDir: n.isDir}
	c.images[n] = out
	if n.isDir {
		out.names, out.durable = map[string]*node{}, map[string]*node{}
		surviving := c.survivingEntries(n)
		for _, name := range slices.Sorted(maps.Keys(surviving)) {
			child := c.image(surviving[name])
			out.names[name], out.durable[name] = child, child
		}
		return out
	}
	out.dirty = map[int64]struct{}{}
	out.data = c.survivingContent(n)
	out.disk = out.data.clone()
	return out
}

func (c *crashImager) survivingEntries(n *node) map[string]*node {
	switch c.policy {
	case Keep:
		return n.names
	case Random:
		surviving := maps.Clone(n.durable)
		for _, change := range n.pending {
			if c.changeSurvives(change) {
				change.entries.applyTo(surviving)
			}
		}
		return surviving
	default:
		return n.durable
	}
}

func (c *crashImager) survivingContent(n *node) contents {
	switch c.policy {
	case Keep:
		return n.data.clone()
	case Random:
		size := n.disk.size
		if !c.survives() {
			size = n.data.size
			if grown := (size - n.disk.size) / sectorLen; grown > 0 && c.survives() {
				size = n.disk.size/sectorLen*sectorLen + c.rng.Int64N(grown+1)*sectorLen
				size = max(size, n.disk.size)
			}
		}
		surviving := node{data: n.data, disk: n.disk.clone()}
		surviving.disk.resize(size)
		for _, s := range n.dirtySectors() {
			if c.survives() {
				surviving.persistSector(s)
			}
		}
		return surviving.disk
	default:
		return n.disk.clone()
	}
}
