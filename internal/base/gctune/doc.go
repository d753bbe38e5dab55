// Package gctune lowers the garbage collector's heap goal while a broker allocates little.
//
// With the default GOGC, a broker with many idle connections retains twice the memory that they need. Under load the
// default applies again. GOMEMLIMIT is not affected.
//
// GOGC is process-wide, so only commands call Start, and calls must not overlap.
package gctune
