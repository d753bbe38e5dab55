package sim

import (
	"math/rand/v2"

	"felix.dev/felix/broker"
)

// smallLimits lower a broker's settings to the size of a few of the workload's records. None changes a guarantee.
// The command in directory mutate lowers the limits that are constants.
var smallLimits = []func(*broker.Config){
	func(c *broker.Config) { c.Streams.SegmentBytes = 4 << 10 },
	func(c *broker.Config) { c.Streams.TailBytes = 4 << 10 },
	func(c *broker.Config) { c.Streams.BatchEvents, c.Streams.BatchBytes = 2, 256 },
	func(c *broker.Config) { c.Egress.PieceBytes, c.Egress.MaxBytesPerConnection = 4<<10, 16<<10 },
	func(c *broker.Config) { c.Limits.ShardIngressBytes = 4 << 10 },
	func(c *broker.Config) {
		c.Limits.IngressBytes, c.Limits.ConnectionIngressBytes, c.Limits.ShardIngressBytes = 32<<10, 16<<10, 16<<10
	},
	func(c *broker.Config) { c.Tuning.WALFileBytes, c.Tuning.WALMaxBytes = 32<<10, 128<<10 },
	func(c *broker.Config) { c.Tuning.SnapshotEntries, c.Tuning.TrailingBytes = 2, 1 },
}

// drawLimits returns half of smallLimits for a third of the seeds. It changes no other draw.
func drawLimits(r *run, seed uint64) (limits []func(*broker.Config)) {
	rng := rand.New(rand.NewPCG(seed, 20))
	if rng.IntN(3) > 0 {
		return nil
	}
	chosen := rng.Perm(len(smallLimits))[:len(smallLimits)/2]
	r.logf("use smallLimits %v", chosen)
	for _, i := range chosen {
		limits = append(limits, smallLimits[i])
	}
	return limits
}
