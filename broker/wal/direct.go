package wal

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"

	"felix.dev/felix/broker/vfs"
)

const (
	// blockBytes is the alignment of a direct write's position, length and memory.
	blockBytes = 4 << 10
	// minAlignedBytes is an allocation size from which the Go runtime returns whole pages.
	minAlignedBytes = 64 << 10
	// pausePerMissedByte is the number of bytes written through the page cache for each byte that misses the entry
	// cache. A follower that keeps lagging is then served from memory.
	pausePerMissedByte = 4
)

// directWriter writes large batches past the page cache. Only the committer uses its fields, except for missedBytes.
type directWriter struct {
	handle      vfs.File // the active file; nil until its first direct write
	unsupported bool     // whether the file system is unsuitable or has rejected direct I/O

	tail    [blockBytes]byte // starts with the partial block that precedes tailEnd
	tailEnd int64            // position after the last direct write; 0 if tail is invalid

	missedBytes atomic.Int64 // size of the entries read from files since the last batch
	pauseBytes  int64        // bytes to write through the page cache, because a reader has fallen behind the entry cache
}

// close must be called when the active file changes or closes.
func (d *directWriter) close() {
	if d.handle != nil {
		_ = d.handle.Close() // as in file.close
	}
	d.handle, d.tailEnd = nil, 0
}

// writeBatch writes a sealed batch at pos in the active file, without syncing it.
func (l *Log) writeBatch(b *batch, pos int64) (err error) {
	f, d, size := l.active, &l.direct, int64(len(b.buf))
	l.meanBatchBytes += (min(size, 4*l.cfg.bulkBytes) - l.meanBatchBytes) / 16
	bulk := l.meanBatchBytes >= l.cfg.bulkBytes
	d.pauseBytes = min(max(d.pauseBytes-size, 0)+pausePerMissedByte*d.missedBytes.Swap(0), l.cfg.FileBytes)
	written := false
	if bulk && d.pauseBytes == 0 && !d.unsupported {
		if written, err = d.write(l.fs, f, b, pos); err != nil {
			return err
		}
	}
	if !written {
		if _, err := f.writer.WriteAt(b.buf, pos); err != nil {
			return err
		}
	}
	if bulk {
		f.size = max(f.size, pos+size)
	} else if err := f.preallocate(pos+size, l.cfg.FileBytes); err != nil {
		l.log.Debug("failed to preallocate write-ahead log file", "file", f.path, "err", err)
	}
	return nil
}

// write writes the blocks that contain the batch. Like the page cache, it rewrites the committed start of the first
// block unchanged. If it returns false and no error, the caller must write the batch through the page cache.
func (d *directWriter) write(fsys vfs.FS, f *file, b *batch, pos int64) (written bool, _ error) {
	if !d.prepare(fsys, f, pos) {
		return false, nil
	}
	blocks, start := b.alignTo(pos), pos%blockBytes
	end := start + int64(len(b.buf))
	copy(blocks, d.tail[:start])
	clear(blocks[end:])
	_, err := d.handle.WriteAt(blocks, pos-start)
	d.unsupported = errors.Is(err, syscall.EINVAL)
	switch {
	case d.unsupported, vfs.IsFull(err): // if only the padding lacked space, the batch is in the file and must not fail
		return false, nil
	case err != nil:
		return false, err
	}
	copy(d.tail[:], blocks[end-end%blockBytes:end])
	d.tailEnd = pos - start + end
	return true, nil
}

// prepare opens the file and loads the partial block before pos, and reports whether it succeeded.
func (d *directWriter) prepare(fsys vfs.FS, f *file, pos int64) bool {
	if d.handle == nil {
		handle, err := fsys.OpenFile(f.path, os.O_RDWR|openDirect, 0)
		if err != nil {
			d.unsupported = errors.Is(err, syscall.EINVAL)
			return false
		}
		d.handle = handle
	}
	if d.tailEnd == pos {
		return true
	}
	d.tailEnd = 0
	start := pos % blockBytes
	n, _ := f.reader.ReadAt(d.tail[:start], pos-start) // a failed read is short
	return int64(n) == start
}

// alignTo moves buf so that it has the same offset in a block of memory as pos has in a block of the file, and returns
// the blocks that contain it. It copies nothing if buf is already there.
func (b *batch) alignTo(pos int64) (blocks []byte) {
	start := int(pos % blockBytes)
	end := start + len(b.buf)
	size := (end + blockBytes - 1) / blockBytes * blockBytes
	if size > len(b.aligned) {
		b.aligned = make([]byte, max(cap(b.buf)+2*blockBytes, minAlignedBytes))
	}
	if &b.aligned[start] != &b.buf[0] {
		copy(b.aligned[start:], b.buf)
		b.buf = b.aligned[start:end]
	}
	return b.aligned[:size]
}

// inAligned reports whether buf is a part of aligned. It no longer is after it has grown or been replaced.
func (b *batch) inAligned() bool {
	start := len(b.aligned) - cap(b.buf)
	return start >= 0 && &b.aligned[start] == &b.buf[0]
}
