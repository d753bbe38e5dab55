// Package background tracks a broker's background work that keeps failing. Such work has no caller to return an error to.
//
// A component passes the outcome of each attempt to [Tracker.Report], and calls [Tracker.Forget] when it closes. It
// receives the broker's tracker in the field Background of its configuration. A check in hack/house requires that field
// wherever the broker sets the field Log.
//
// All methods are safe for concurrent use, and none blocks. The reports are for people: no broker acts on them.
package background
