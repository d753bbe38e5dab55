package catalog

import (
	"cmp"
	"hash/maphash"
)

// treeNode is a node of an immutable treap whose priorities are hashes of the keys, so its shape depends only on the set
// of keys. The hash seed is random, so users cannot choose names that unbalance the tree.
//
// It has no type parameters, because Go compiles a generic type again in every package that can reach it
// (golang/go#56718).
type treeNode struct {
	key         string
	value       any // never nil, which stands for an absent key
	priority    uint64
	left, right *treeNode
}

var treeSeed = maphash.MakeSeed()

func newLeaf(key string, value any) *treeNode {
	return &treeNode{key: key, value: value, priority: maphash.String(treeSeed, key)}
}

func (n *treeNode) get(key string) any {
	for n != nil {
		switch {
		case key == n.key:
			return n.value
		case key < n.key:
			n = n.left
		default:
			n = n.right
		}
	}
	return nil
}

// outranks reports whether n belongs closer to the root than other. A nil node has the lowest priority.
func (n *treeNode) outranks(other *treeNode) bool {
	return n != nil && (other == nil || n.priority > other.priority || n.priority == other.priority && n.key < other.key)
}

func (n *treeNode) withChildren(left, right *treeNode) *treeNode {
	if left == n.left && right == n.right {
		return n
	}
	return &treeNode{n.key, n.value, n.priority, left, right}
}

func (n *treeNode) insert(leaf *treeNode) *treeNode {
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
func (n *treeNode) remove(key string) *treeNode {
	switch {
	case key == n.key:
		return n.left.join(n.right)
	case key < n.key:
		return n.withChildren(n.left.remove(key), n.right)
	}
	return n.withChildren(n.left, n.right.remove(key))
}

// split divides a subtree into the keys below and above key, which must be absent.
func (n *treeNode) split(key string) (less, greater *treeNode) {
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
func (n *treeNode) join(greater *treeNode) *treeNode {
	switch {
	case n == nil || greater == nil:
		return cmp.Or(n, greater)
	case n.outranks(greater):
		return n.withChildren(n.left, n.right.join(greater))
	}
	return greater.withChildren(n.join(greater.left), greater.right)
}

func (n *treeNode) walk(yield func(any) bool) bool {
	return n == nil || n.left.walk(yield) && yield(n.value) && n.right.walk(yield)
}

func (n *treeNode) walkFrom(first string, yield func(string, any) bool) bool {
	return n == nil || (n.key < first || n.left.walkFrom(first, yield) && yield(n.key, n.value)) && n.right.walkFrom(first, yield)
}

// diff compares two subtrees that cover the same key range. If their root keys differ, the root key with the higher
// priority must be absent from the other subtree; otherwise that key would be the root of both.
func (n *treeNode) diff(next *treeNode, yield func(any, any) bool) bool {
	switch {
	case n == next:
		return true
	case n.outranks(next):
		less, greater := next.split(n.key)
		return n.left.diff(less, yield) && yield(n.value, nil) && n.right.diff(greater, yield)
	case next.outranks(n):
		less, greater := n.split(next.key)
		return less.diff(next.left, yield) && yield(nil, next.value) && greater.diff(next.right, yield)
	}
	return n.left.diff(next.left, yield) && (n.value == next.value || yield(n.value, next.value)) && n.right.diff(next.right, yield)
}
