package clusterops

import (
	"slices"

	"felix.dev/felix/broker/admin"
)

// Unknown replaces a figure that no broker has reported.
const Unknown = "unknown"

// Unreported reports whether a shard's offsets and sizes are unknown. The admin API returns them as 0. A shard with an
// error can still have figures, as when its disk is full or only a follower has failed.
func Unreported(s admin.Shard) bool {
	return s.Error != "" && s.NextOffset == 0 && s.Reason != admin.ReasonFollowerFault
}

// Partial reports whether a sum over the shards lacks an unreported shard.
func Partial(shards []admin.Shard) bool { return slices.ContainsFunc(shards, Unreported) }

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
