package bufpool

import (
	"math/bits"
	"sync"
)

const (
	smallest      = 512
	largestPooled = 4 << 20
	classes       = 14 // 512 B, 1 KiB, ... 4 MiB
)

// pools has one pool for each power-of-two size. The pools are global because, like the heap, idle memory belongs to
// the process.
var pools [classes]sync.Pool

// Buffer is a pooled slice. The struct is pooled with the slice, so that returning it does not allocate.
type Buffer struct{ B []byte }

func classOf(n int) int {
	if n <= smallest {
		return 0
	}
	return bits.Len(uint(n-1)) - bits.Len(smallest-1)
}

// Room returns the capacity of the buffer that Take(n) allocates.
func Room(n int) int {
	class := classOf(n)
	if class >= classes {
		return n
	}
	return smallest << class
}

// Take returns an empty buffer with a capacity of at least n bytes.
func Take(n int) *Buffer {
	class := classOf(n)
	if class >= classes {
		return &Buffer{B: make([]byte, 0, n)}
	}
	if b, ok := pools[class].Get().(*Buffer); ok {
		return b
	}
	return &Buffer{B: make([]byte, 0, smallest<<class)}
}

// Give returns the buffer to its pool. Its bytes must not be used afterwards. b may be nil.
func (b *Buffer) Give() {
	if b == nil {
		return
	}
	c := cap(b.B)
	if c < smallest || c > largestPooled {
		return
	}
	b.B = b.B[:0]
	// Use the largest size class that does not exceed the capacity.
	pools[bits.Len(uint(c))-bits.Len(smallest)].Put(b)
}
