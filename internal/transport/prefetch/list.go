package prefetch

import "reflect"

const (
	lineBytes = 64
	// maxObjectBytes limits the prefetched part of an object.
	maxObjectBytes = 1 << 10
	// opaqueBytes is the size that is assumed for a channel or an object whose type is unknown.
	opaqueBytes = 96
)

// List is a set of memory ranges. The zero value is empty. Load may be called concurrently after the last Add.
type List struct {
	ranges []uintptr // the address of the first cache line, plus the number of lines
}

// Source is a value that knows which memory its frequent operation uses.
type Source interface{ AddToPrefetch(*List) }

// Load starts loading the ranges into the CPU cache, and does not wait for them.
func (l *List) Load() {
	if len(l.ranges) > 0 {
		load(l.ranges)
	}
}

// Add adds the objects that the values refer to. It lets a Source add its own memory instead.
func (l *List) Add(values ...any) {
	for _, v := range values {
		if s, ok := v.(Source); ok {
			s.AddToPrefetch(l)
		} else {
			l.AddObject(v)
		}
	}
}

// AddObject adds the object that a pointer or channel refers to, even if it is a Source. It ignores other values.
func (l *List) AddObject(v any) {
	if at := reflect.ValueOf(v); at.Kind() == reflect.Pointer {
		l.addRange(at.Pointer(), at.Type().Elem().Size())
	} else if at.Kind() == reflect.Chan {
		l.addRange(at.Pointer(), opaqueBytes)
	}
}

// Len returns the number of objects in the list.
func (l *List) Len() int { return len(l.ranges) }

func (l *List) addRange(address, size uintptr) {
	if address != 0 && size != 0 {
		l.ranges = append(l.ranges, rangeOf(address, size))
	}
}

// rangeOf returns an element of List.ranges. size must not be 0.
func rangeOf(address, size uintptr) uintptr {
	skew := address % lineBytes
	return address - skew + (skew+min(size, maxObjectBytes)+lineBytes-1)/lineBytes
}
