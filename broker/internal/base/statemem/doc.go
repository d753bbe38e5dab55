// Package statemem charges shard state to the broker's memory budget.
//
// A [Pool] applies three limits. New state is admitted up to the budget's limit for stored data. Stored state is loaded up
// to a higher limit, so that a full broker can restart. Above a third limit, replicas unload state that keeps growing.
// Streams and tenants with little state may exceed the first limit by a reserve, so that no single [Owner] blocks the rest.
// Each shard has an [Account]. See docs/internals/state.md.
//
// Every method may be called on a nil *Pool or *Account, which is unlimited and counts nothing.
package statemem
