package shardstate

import (
	"context"
	"time"
)

// SharedStore is a Store that several brokers change concurrently, without a leader.
type SharedStore interface {
	Store
	// Transact locks the state, calls decide with the state and the store's time, and commits the returned command, if
	// any. The command must not append records. Unlike a compare-and-swap, Transact cannot starve under contention.
	Transact(ctx context.Context, decide func(View, time.Time) *Command) error
	// RecentState returns a possibly outdated view without I/O.
	RecentState() View
}
