package kafka

import "github.com/twmb/franz-go/pkg/kerr"

// firstDetourBytes is the amount that a consumer fetches through another broker before it is first sent to the leader.
const firstDetourBytes = 1 << 20

// detour counts the bytes of a partition that a connection fetches through a broker that is not the leader. That costs
// several times the CPU and expands batches, and clients refresh their metadata only after an error or several minutes.
type detour struct {
	bytes, redirectedAt int64
}

// due reports whether to send the consumer to the leader now. The intervals grow, because a client may have a reason to stay.
func (d *detour) due() bool {
	if d.bytes < max(firstDetourBytes, 4*d.redirectedAt) {
		return false
	}
	d.redirectedAt = d.bytes
	return true
}

// checkDetour returns an error that makes the client look up the partition's leader, if that would shorten its path.
func (c *conn) checkDetour(r *partitionReader, topic string, partition int32) error {
	if c.isRelay() || !r.detour.due() {
		return nil
	}
	st, err := c.findPartition(topic, partition)
	if err != nil {
		return err
	}
	view := c.brokers()
	if _, leader := st.Places()[partition].Here(); leader != nil && view.serving(leader.NodeID) != view.self {
		return errorf(kerr.NotLeaderForPartition, "broker %s leads the shard", leader.NodeID)
	}
	return nil
}
