// Package notify wakes goroutines that wait for shared state to change.
package notify
