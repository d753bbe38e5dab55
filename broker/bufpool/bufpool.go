package bufpool

import (
	"math/bits"
	"sync"
)

const (
	minBufferBytes = 512
	maxPooledBytes = 4 << 20
	sizeClasses    = 14 // number of power-of-two buffer sizes, from 512 B to 4 MiB
)

// pools has one pool for each power-of-two size. The pools are global so that all users in the process share idle
// buffers.
var pools [sizeClasses]sync.Pool

// Buffer is a pooled slice. The struct is pooled with the slice, so that Give does not allocate.
type Buffer struct{ B []byte }

func classOf(n int) int {
	if n <= minBufferBytes {
		return 0
	}
	return bits.Len(uint(n-1)) - bits.Len(minBufferBytes-1)
}

// Room returns the capacity that Take(n) allocates for a new buffer, so that callers can account for the memory.
func Room(n int) int {
	class := classOf(n)
	if class >= sizeClasses {
		return n
	}
	return minBufferBytes << class
}

// Take returns an empty buffer with a capacity of at least n bytes. Buffers larger than 4 MiB are not pooled.
func Take(n int) *Buffer {
	class := classOf(n)
	if class >= sizeClasses {
		return &Buffer{B: make([]byte, 0, n)}
	}
	if b, ok := pools[class].Get().(*Buffer); ok {
		return b
	}
	return &Buffer{B: make([]byte, 0, minBufferBytes<<class)}
}

// Give returns the buffer to its pool. Its bytes must not be used afterwards. b may be nil.
func (b *Buffer) Give() {
	if b == nil {
		return
	}
	c := cap(b.B)
	if c < minBufferBytes || c > maxPooledBytes {
		return
	}
	b.B = b.B[:0]
	// Use the largest size class that does not exceed the capacity.
	pools[bits.Len(uint(c))-bits.Len(minBufferBytes)].Put(b)
}
