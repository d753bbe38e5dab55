// Package cluster tests membership, shard moves, recovery and upgrades through whole brokers.
package cluster
