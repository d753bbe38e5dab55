package tcpmux

import "sync"

// chunkBytes is chosen so that a chunk, including its other fields, fits the allocator's 4 KiB size class.
const chunkBytes = 4<<10 - 32

type chunk struct {
	next       *chunk
	start, end int
	data       [chunkBytes]byte
}

var (
	chunkPool   pool[chunk]
	recordPool  pool[[recordBytes]byte]
	sendBuffers pool[[]byte]
)

// byteQueue is a FIFO whose memory is proportional to its length, regardless of the size of the writes.
type byteQueue struct {
	head, tail *chunk
}

func (q *byteQueue) write(p []byte) {
	for len(p) > 0 {
		if q.head == nil {
			q.head = chunkPool.get()
			q.tail = q.head
		} else if q.tail.end == chunkBytes {
			q.tail.next = chunkPool.get()
			q.tail = q.tail.next
		}
		n := copy(q.tail.data[q.tail.end:], p)
		q.tail.end += n
		p = p[n:]
	}
}

func (q *byteQueue) read(p []byte) int {
	total := 0
	for q.head != nil && total < len(p) {
		c := q.head
		n := copy(p[total:], c.data[c.start:c.end])
		total += n
		if c.start += n; c.start == c.end {
			q.head = c.next
			c.next, c.start, c.end = nil, 0, 0
			chunkPool.Put(c)
		}
	}
	if q.head == nil {
		q.tail = nil
	}
	return total
}

type pool[T any] struct{ sync.Pool }

func (p *pool[T]) get() *T {
	if v, ok := p.Get().(*T); ok {
		return v
	}
	return new(T)
}
