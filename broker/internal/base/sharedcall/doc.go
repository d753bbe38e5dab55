// Package sharedcall lets concurrent callers share one call of a function.
//
// Unlike with singleflight, a caller shares only a call that began after it arrived, so the call observes everything
// that happened before. Errors are not shared.
//
// A [Group] is safe for concurrent use and starts no goroutines.
package sharedcall
