package faultfs

import "slices"

const pageLen = 16 * sectorLen

// contents are the bytes of a file. They are stored in pages, so that neither growth nor a clone copies them.
type contents struct {
	size  int64
	pages []page // the bytes beyond size are zero
}

type page struct {
	bytes *[pageLen]byte
	owned bool // false if other contents may share the bytes, which are then immutable
}

var zeroPage [pageLen]byte

func (c *contents) clone() contents {
	for i := range c.pages {
		c.pages[i].owned = false
	}
	return contents{c.size, slices.Clone(c.pages)}
}

func (c *contents) resize(size int64) {
	count := (size + pageLen - 1) / pageLen
	for int64(len(c.pages)) < count {
		c.pages = append(c.pages, page{bytes: &zeroPage})
	}
	c.zero(size, min(c.size, count*pageLen))
	c.size, c.pages = size, slices.Delete(c.pages, int(count), len(c.pages))
}

// view returns the part of a range that lies in its first page.
func (c *contents) view(from, to int64) []byte {
	rest := c.pages[from/pageLen].bytes[from%pageLen:]
	return rest[:min(int64(len(rest)), to-from)]
}

// edit is like view, but the caller may change the result.
func (c *contents) edit(from, to int64) []byte {
	if p := &c.pages[from/pageLen]; !p.owned {
		*p = page{bytes: (*[pageLen]byte)(slices.Clone(p.bytes[:])), owned: true}
	}
	return c.view(from, to)
}

func (c *contents) readAt(b []byte, off int64) (n int) {
	for n < len(b) && off+int64(n) < c.size {
		n += copy(b[n:], c.view(off+int64(n), c.size))
	}
	return n
}

func (c *contents) writeAt(b []byte, off int64) {
	c.resize(max(c.size, off+int64(len(b))))
	for n := 0; n < len(b); {
		n += copy(c.edit(off+int64(n), c.size), b[n:])
	}
}

func (c *contents) zero(from, to int64) {
	for from < to {
		part := c.edit(from, to)
		clear(part)
		from += int64(len(part))
	}
}
