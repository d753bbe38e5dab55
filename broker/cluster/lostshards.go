package cluster

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/catalog"
)

// endLostShards reports final offsets for lost shards of streams that are being deleted. The volume of a lost shard has
// left the cluster, so no owner can report its offset, and the deletion would otherwise never finish.
func (c *Cluster) endLostShards(ctx context.Context, st *catalog.State) error {
	if c.cfg.ResumeOffset == nil {
		return nil
	}
	for e := range st.Unsettled() {
		cmd := catalog.ReportEnds{Name: e.Spec.Name, Incarnation: e.Incarnation}
		for i, start := range e.StartOffsets() {
			p, shard := e.Places[i], uint32(i)
			owner, _ := st.Broker(p.Owner)
			reported := slices.ContainsFunc(e.Ends, func(end catalog.ShardEnd) bool { return end.Shard == shard })
			if e.Deleting && p.Owner != "" && owner.Instance != p.Instance && !reported {
				cmd.Ends = append(cmd.Ends, catalog.ShardEnd{Shard: shard, End: c.cfg.ResumeOffset(max(start, e.NewLogOffset(i)))})
			}
		}
		if len(cmd.Ends) == 0 {
			continue
		}
		if err := c.proposeIgnoringStale(ctx, cmd); err != nil {
			return fmt.Errorf("delete the lost shards of stream %s: %w", e.Spec.Name, err)
		}
	}
	return nil
}
