// Package gctune lowers the garbage collector's heap goal while a broker allocates little.
//
// With Go's default, a broker with many quiet connections retains twice the memory that they need. Under load the default
// applies again. GOMEMLIMIT is not affected.
//
// The setting belongs to the process, so only commands call Start, and only once at a time.
package gctune
