// Package framebuf splits a byte stream into protocol frames in place. Unlike frameio.Reader, it separates parsing from
// reading, so a caller can process all buffered frames before it blocks, and can resume a read after a deadline.
package framebuf
