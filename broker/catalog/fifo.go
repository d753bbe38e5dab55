package catalog

import "encoding/binary"

// fifo is an immutable queue whose items can also be found and removed by key. If a key is
// pushed twice, both items are queued and the key refers to the newer one.
type fifo[V any] struct {
	byAge   tree[*fifoItem[V]]
	byKey   tree[*fifoItem[V]]
	nextSeq uint64
}

type fifoItem[V any] struct {
	seq   string // big-endian, so that it sorts by age
	key   string
	value V
}

func (q fifo[V]) len() int { return q.byAge.len }

// find returns nil if no item has the key.
func (q fifo[V]) find(key string) *fifoItem[V] { return q.byKey.get(key) }

// oldest returns the item that was pushed first. The queue must not be empty.
func (q fifo[V]) oldest() *fifoItem[V] {
	n := q.byAge.root
	for n.left != nil {
		n = n.left
	}
	return valueOrZero[*fifoItem[V]](n.value)
}

func (q fifo[V]) push(key string, value V) fifo[V] {
	item := &fifoItem[V]{string(binary.BigEndian.AppendUint64(nil, q.nextSeq)), key, value}
	return fifo[V]{q.byAge.with(item.seq, item), q.byKey.with(key, item), q.nextSeq + 1}
}

func (q fifo[V]) without(item *fifoItem[V]) fifo[V] {
	q.byAge = q.byAge.with(item.seq, nil)
	if q.find(item.key) == item {
		q.byKey = q.byKey.with(item.key, nil)
	}
	return q
}

func (q fifo[V]) list() []V {
	out := make([]V, 0, q.len())
	for item := range q.byAge.values() {
		out = append(out, item.value)
	}
	return out
}
