package prefetch

import (
	"reflect"
	"unsafe"
)

// Object starts loading the object that p points to, if p is not nil.
func Object[T any](p *T) { loadRange(unsafe.Pointer(p), unsafe.Sizeof(*p)) } //nolint:gosec // the address is never dereferenced

// Text starts loading the bytes of s.
func Text(s string) { loadRange(unsafe.Pointer(unsafe.StringData(s)), uintptr(len(s))) } //nolint:gosec // the address is never dereferenced

func loadRange(p unsafe.Pointer, size uintptr) {
	if p != nil && size != 0 {
		load([]uintptr{rangeOf(uintptr(p), size)})
	}
}

// Value starts loading the beginning of the object that v points to.
func Value(v any) {
	if at := reflect.ValueOf(v); at.Kind() == reflect.Pointer {
		loadRange(at.UnsafePointer(), opaqueBytes)
	}
}
