package prefetch

import (
	"reflect"
	"unsafe"
)

const (
	lineBytes = 64
	// maxObjectBytes limits the prefetched part of an object.
	maxObjectBytes = 1 << 10
	// opaqueBytes is the size that is assumed for a channel, a closure or an object whose type is unknown.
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
			l.AddPath(v)
		}
	}
}

// AddPath adds the object that v refers to, and every object on a path of field names from there. The fields may be
// unexported, but must not be written concurrently. The path ends early at a nil value or a missing field, so a new
// version of a library can only make the list less useful. A uintptr field counts as an address.
func (l *List) AddPath(v any, fields ...string) {
	at := reflect.ValueOf(v)
	if v != nil && at.Kind() != reflect.Pointer { // the interface's data word points to the channel, closure or boxed value
		l.addRange((*[2]uintptr)(unsafe.Pointer(&v))[1], opaqueBytes) //nolint:gosec // the address is never dereferenced
	}
	for {
		if at.Kind() == reflect.Interface {
			at = at.Elem()
		}
		if at.Kind() == reflect.Pointer {
			l.addRange(at.Pointer(), at.Type().Elem().Size())
			at = at.Elem()
		} else if at.Kind() == reflect.Uintptr {
			l.addRange(uintptr(at.Uint()), opaqueBytes)
		}
		if len(fields) == 0 || at.Kind() != reflect.Struct {
			return
		}
		at, fields = at.FieldByName(fields[0]), fields[1:]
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
