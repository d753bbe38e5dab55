package backup

import (
	"context"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/shardstate"
)

// announceState adds the memory that the state of all new streams needs to the first of their requests. A broker that
// lacks that memory then rejects the restore before any stream is created.
func (r *Repository) announceState(ctx context.Context, plan []streamRestore) error {
	var first *admin.RestoreRequest
	for i := range plan {
		p := &plan[i]
		if p.skip || p.earlier != nil {
			continue
		}
		if first == nil {
			first = &p.request
		}
		total := &first.StateBytes
		if p.Spec.Durability == string(catalog.Quorum) {
			total = &first.QuorumStateBytes
		}
		for j := range p.Shards {
			err := r.eachStatePage(ctx, &p.Shards[j], func(entries []shardstate.Change) error {
				var empty *shardstate.State
				*total += uint64(empty.ChangesGrowth(entries))
				return nil
			})
			if err != nil {
				return shardError(p.Spec.Name, j, err)
			}
		}
	}
	return nil
}
