// Package sleep pauses and wakes goroutines. Every pause ends with its context.
//
// The functions are safe for concurrent use. A series from [Doubling] belongs to one goroutine.
package sleep
