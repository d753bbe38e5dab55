package prefetch

import (
	"reflect"
	"slices"
	"testing"
)

type node struct {
	next    *node
	boxed   any
	inner   struct{ address uintptr }
	number  int
	padding [200]byte
}

func covers(l *List, pointer any) bool {
	v := reflect.ValueOf(pointer)
	return slices.ContainsFunc(l.ranges, func(r uintptr) bool {
		start, lines := r-r%lineBytes, r%lineBytes
		return start <= v.Pointer() && v.Pointer()+v.Type().Elem().Size() <= start+lines*lineBytes
	})
}

// heap keeps test objects off the stack, which can move.
var heap []*node

func newNode() *node {
	heap = append(heap, new(node))
	return heap[len(heap)-1]
}

func TestAddPathFollowsUnexportedFields(t *testing.T) {
	first, second, third := newNode(), newNode(), newNode()
	first.next, second.boxed, third.inner.address = second, third, 8 // an address that is not mapped
	var l List
	l.AddPath(first, "next", "boxed", "inner", "address")
	if l.Len() != 4 || !covers(&l, first) || !covers(&l, second) || !covers(&l, third) {
		t.Errorf("the ranges %x do not cover the path", l.ranges)
	}
	l.Load()
}

func TestAddPathEndsAtNilOrUnknownField(t *testing.T) {
	for _, path := range [][]string{{"next", "next"}, {"boxed", "next"}, {"missing", "next"}, {"number", "next"}, {"inner", "address"}} {
		var l List
		if l.AddPath(newNode(), path...); l.Len() != 1 {
			t.Errorf("%v: got %d objects, want 1", path, l.Len())
		}
	}
	var l List
	if l.Add(nil, (*node)(nil), new(struct{})); l.Len() != 0 {
		t.Errorf("got %d objects for values without memory", l.Len())
	}
	l.Load()
}

func TestLargeObjectIsLimited(t *testing.T) {
	var l List
	l.Add(new([1 << 20]byte))
	if lines := l.ranges[0] % lineBytes; lines != maxObjectBytes/lineBytes {
		t.Errorf("got %d lines", lines)
	}
}

type source struct{ used *node }

func (s source) AddToPrefetch(l *List) { l.Add(s.used) }

func TestSourceAddsItsOwnMemory(t *testing.T) {
	var l List
	s := source{newNode()}
	if l.Add(s); l.Len() != 1 || !covers(&l, s.used) {
		t.Errorf("got the ranges %x", l.ranges)
	}
}
