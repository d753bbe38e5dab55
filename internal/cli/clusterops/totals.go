package clusterops

import (
	"slices"

	"felix.dev/felix/broker/admin"
)

// Unknown replaces a figure that no broker has reported.
const Unknown = "unknown"

// Partial reports whether a sum over the shards lacks an unreported shard.
func Partial(shards []admin.Shard) bool { return slices.ContainsFunc(shards, admin.Shard.Unreported) }

// Total formats a sum over shards. A partial sum ends in "+", or is Unknown if it is 0, which would suggest data loss.
func Total(sum uint64, partial bool, format func(uint64) string) string {
	switch {
	case !partial:
		return format(sum)
	case sum == 0:
		return Unknown
	}
	return format(sum) + "+"
}
