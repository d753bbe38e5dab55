package prefetch

import (
	"reflect"
	"slices"
	"testing"
)

type node [240]byte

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

func TestAddCoversPointersAndChannels(t *testing.T) {
	var l List
	n := newNode()
	if l.Add(n, make(chan int)); l.Len() != 2 || !covers(&l, n) {
		t.Errorf("Add: got the ranges %x, want two, of which one covers %p", l.ranges, n)
	}
	l.Load()
}

func TestAddIgnoresValuesWithoutMemory(t *testing.T) {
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
