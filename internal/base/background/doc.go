// Package background tracks a broker's background work that keeps failing. Such work has no caller to return an error to.
//
// A component passes the outcome of each attempt to [Report], and calls [Forget] when it closes. Both find the broker's
// [Tracker] through the component's logger, so that whatever can log a failure can also report it. They do nothing if the
// logger does not derive from [Tracker.Attach].
//
// All functions are safe for concurrent use, and none blocks. The reports are for people: no broker acts on them.
package background
