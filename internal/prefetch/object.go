package prefetch

import "unsafe"

// Object starts loading the object that p points to, if p is not nil.
func Object[T any](p *T) { loadRange(unsafe.Pointer(p), unsafe.Sizeof(*p)) } //nolint:gosec // the address is never dereferenced

// Text starts loading the bytes of s.
func Text(s string) { loadRange(unsafe.Pointer(unsafe.StringData(s)), uintptr(len(s))) } //nolint:gosec // the address is never dereferenced

func loadRange(p unsafe.Pointer, size uintptr) {
	if p != nil && size != 0 {
		load([]uintptr{rangeOf(uintptr(p), size)})
	}
}

// Value starts loading the beginning of the object that v refers to.
func Value(v any) { loadRange((*[2]unsafe.Pointer)(unsafe.Pointer(&v))[1], opaqueBytes) } //nolint:gosec // the address is never dereferenced
