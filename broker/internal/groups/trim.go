package groups

import (
	"context"

	"felix.dev/felix/broker/internal/capability"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// PrepareTrim moves a shard's groups past the control records at their positions. The shard state describes only the
// control records of the newest trim, so a group would count earlier ones as lost once they are removed. A failure
// affects only that count, so PrepareTrim reports none.
func (c *Coordinator) PrepareTrim(ctx context.Context, site *Site) {
	view, err := site.Shard.LocalState()
	if err != nil || !site.Gate.Enabled(capability.GroupPolicies) {
		return
	}
	for name := range view.From(shardstate.TableGroups, "") {
		r := c.newRequest(site, wire.GroupRef{Group: name}, nil)
		err := r.run(ctx, pollOperation, (*group).skipControlRecords)
		if c.releaseQueue(r.queue); err != nil || ctx.Err() != nil {
			return
		}
	}
}

func (g *group) skipControlRecords() error {
	for g.exists && g.next < g.at.tail {
		page, err := g.at.read(g.next, g.at.tail, 1, 1)
		if err != nil || page.removed || page.next <= g.next {
			return err
		}
		if len(page.records) > 0 {
			g.skipTo(page.records[0].Offset)
			break
		}
		g.skipTo(page.next)
	}
	return nil
}
