// Package producermem charges the state of idempotent producers to the broker's memory budget, and divides it between owners.
//
// The broker, each tenant and each stream have a limit. While one of them is exceeded, every shard of that owner gets an
// equal part of the limit as its allowance. Shards enforce their allowance themselves, so a charge never fails.
//
// All methods are safe for concurrent use, and may be called on a nil *Pool, which counts nothing.
package producermem
