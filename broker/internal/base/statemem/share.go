package statemem

// The reserve is memory above the common limit that only owners with little state can use. It is not part of the common
// limit, so that a single cache or tenant can still fill that. The values are percentages of memory.Budget.StoredLimit.
const (
	// streamReservePercent is available to a stream without state, however much its tenant uses.
	streamReservePercent = 20
	// reservePercent is available to a tenant without state. The streams of a large tenant cannot use the difference.
	reservePercent = 30
	// largeOwnerPercent is the size from which a stream or tenant has no access to the reserve.
	largeOwnerPercent = 50
)

// Reserve returns the most that admitted state can exceed a limit for stored data.
func Reserve(storedLimit int64) int64 { return storedLimit / 100 * reservePercent }

// Demand is a request for more state.
type Demand struct {
	Need int64
	// Stream and Tenant are the memory that the requesting stream and its tenant already use on the shard's leader.
	Stream, Tenant int64
	// Privileged is shardstate.Command.Privileged.
	Privileged bool
}

// Admits reports whether a broker has memory for d. An owner's access to the reserve falls linearly with its size, so
// an owner that is refused always leaves memory for smaller ones.
func (u Usage) Admits(d Demand) bool {
	if d.Privileged {
		return d.Need <= u.restorable()
	}
	access := func(size, percent int64) int64 {
		return max(u.StoredLimit/100*largeOwnerPercent-size-d.Need, 0) / largeOwnerPercent * percent
	}
	return d.Need <= u.Limit-u.Used+max(access(d.Stream, streamReservePercent), access(d.Tenant, reservePercent))
}
