package catalog

import "iter"

// tree is an immutable ordered map. A change copies O(log n) nodes and shares the rest, which
// lets diff skip everything that two versions have in common. The zero value is empty.
//
// V must be comparable. The constraint omits that, so that all pointer types share one compiled copy.
type tree[V any] struct {
	root *treeNode
	len  int
}

// get returns the value of a key, or the zero value if the key is absent.
func (t tree[V]) get(key string) V { return valueOrZero[V](t.root.get(key)) }

// with returns a tree in which key has the given value. Passing the zero value removes the key.
func (t tree[V]) with(key string, value V) tree[V] {
	var absent V
	switch old := any(t.get(key)); {
	case old == any(value):
		return t
	case any(value) == any(absent):
		return tree[V]{t.root.remove(key), t.len - 1}
	case old == any(absent):
		t.len++
	}
	t.root = t.root.insert(newLeaf(key, value))
	return t
}

func (t tree[V]) values() iter.Seq[V] {
	return func(yield func(V) bool) {
		t.root.walk(func(value any) bool { return yield(valueOrZero[V](value)) })
	}
}

// from yields, in key order, the entries whose key is at least first.
func (t tree[V]) from(first string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		t.root.walkFrom(first, func(key string, value any) bool { return yield(key, valueOrZero[V](value)) })
	}
}

// diff yields, in key order, the old and new value of each key that differs between an earlier tree and t.
func (t tree[V]) diff(since tree[V]) iter.Seq2[V, V] {
	return func(yield func(V, V) bool) {
		since.root.diff(t.root, func(old, next any) bool { return yield(valueOrZero[V](old), valueOrZero[V](next)) })
	}
}

func valueOrZero[V any](stored any) V {
	value, _ := stored.(V)
	return value
}
