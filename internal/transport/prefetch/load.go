//go:build amd64 || arm64

package prefetch

// load issues a prefetch instruction for each cache line of ranges, which must not be empty.
//
//go:noescape
func load(ranges []uintptr)
