package catalog

import (
	"cmp"
	"hash/maphash"
	"iter"
)

// tree is an immutable ordered map. A change copies O(log n) nodes and shares the rest, which
// lets diff skip everything that two versions have in common. The zero value is empty.
//
// The tree is a treap whose priorities are hashes of the keys, so its shape depends only on the set of keys. The hash
// seed is random, so users cannot choose names that unbalance the tree.
type tree[K cmp.Ordered, V comparable] struct {
	root *treeNode[K, V]
	len  int
}

type treeNode[K cmp.Ordered, V comparable] struct {
	key         K
	value       V // never the zero value, which stands for an absent key
	priority    uint64
	left, right *treeNode[K, V]
}

var treeSeed = maphash.MakeSeed()

// get returns the value of a key, or the zero value if the key is absent.
func (t tree[K, V]) get(key K) (value V) {
	for n := t.root; n != nil; {
		switch {
		case key == n.key:
			return n.value
		case key < n.key:
			n = n.left
		default:
			n = n.right
		}
	}
	return value
}

// with returns a tree in which key has the given value. Passing the zero value removes the key.
func (t tree[K, V]) with(key K, value V) tree[K, V] {
	var absent V
	switch old := t.get(key); {
	case old == value:
		return t
	case value == absent:
		return tree[K, V]{t.root.remove(key), t.len - 1}
	case old == absent:
		t.len++
	}
	t.root = t.root.insert(&treeNode[K, V]{key: key, value: value, priority: maphash.Comparable(treeSeed, key)})
	return t
}

func (t tree[K, V]) values() iter.Seq[V] {
	return func(yield func(V) bool) { t.root.walk(yield) }
}

// from yields, in key order, the entries whose key is at least first.
func (t tree[K, V]) from(first K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { t.root.walkFrom(first, yield) }
}

// diff yields, in key order, the old and new value of each key that differs between an earlier tree and t.
func (t tree[K, V]) diff(since tree[K, V]) iter.Seq2[V, V] {
	return func(yield func(V, V) bool) { since.root.diff(t.root, yield) }
}

// outranks reports whether n belongs closer to the root than other. A nil node has the lowest priority.
func (n *treeNode[K, V]) outranks(other *treeNode[K, V]) bool {
	return n != nil && (other == nil || n.priority > other.priority || n.priority == other.priority && n.key < other.key)
}

func (n *treeNode[K, V]) withChildren(left, right *treeNode[K, V]) *treeNode[K, V] {
	if left == n.left && right == n.right {
		return n
	}
	return &treeNode[K, V]{n.key, n.value, n.priority, left, right}
}

func (n *treeNode[K, V]) insert(leaf *treeNode[K, V]) *treeNode[K, V] {
	switch {
	case leaf.outranks(n):
		return leaf.withChildren(n.split(leaf.key))
	case leaf.key == n.key:
		return leaf.withChildren(n.left, n.right)
	case leaf.key < n.key:
		return n.withChildren(n.left.insert(leaf), n.right)
	}
	return n.withChildren(n.left, n.right.insert(leaf))
}

// remove returns the subtree without key, which must be present.
func (n *treeNode[K, V]) remove(key K) *treeNode[K, V] {
	switch {
	case key == n.key:
		return n.left.join(n.right)
	case key < n.key:
		return n.withChildren(n.left.remove(key), n.right)
	}
	return n.withChildren(n.left, n.right.remove(key))
}

// split divides a subtree into the keys below and above key, which must be absent.
func (n *treeNode[K, V]) split(key K) (less, greater *treeNode[K, V]) {
	switch {
	case n == nil:
		return nil, nil
	case key < n.key:
		less, greater = n.left.split(key)
		return less, n.withChildren(greater, n.right)
	}
	less, greater = n.right.split(key)
	return n.withChildren(n.left, less), greater
}

// join merges two subtrees. Every key in the receiver must be less than every key in the argument.
func (n *treeNode[K, V]) join(greater *treeNode[K, V]) *treeNode[K, V] {
	switch {
	case n == nil || greater == nil:
		return cmp.Or(n, greater)
	case n.outranks(greater):
		return n.withChildren(n.left, n.right.join(greater))
	}
	return greater.withChildren(n.join(greater.left), greater.right)
}

func (n *treeNode[K, V]) walk(yield func(V) bool) bool {
	return n == nil || n.left.walk(yield) && yield(n.value) && n.right.walk(yield)
}

func (n *treeNode[K, V]) walkFrom(first K, yield func(K, V) bool) bool {
	return n == nil || (n.key < first || n.left.walkFrom(first, yield) && yield(n.key, n.value)) && n.right.walkFrom(first, yield)
}

// diff compares two subtrees that cover the same key range. If their root keys differ, the root key with the higher
// priority must be absent from the other subtree; otherwise that key would be the root of both.
func (n *treeNode[K, V]) diff(next *treeNode[K, V], yield func(V, V) bool) bool {
	var absent V
	switch {
	case n == next:
		return true
	case n.outranks(next):
		less, greater := next.split(n.key)
		return n.left.diff(less, yield) && yield(n.value, absent) && n.right.diff(greater, yield)
	case next.outranks(n):
		less, greater := n.split(next.key)
		return less.diff(next.left, yield) && yield(absent, next.value) && greater.diff(next.right, yield)
	}
	return n.left.diff(next.left, yield) && (n.value == next.value || yield(n.value, next.value)) && n.right.diff(next.right, yield)
}
