package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"felix.dev/felix/broker/admin"
)

// checkRepeats examines the streams that an earlier run of the same restore has completed. It returns ErrExists for one
// that has changed since, unless this run continues an interrupted or partial one, whose completed streams may be in use.
func (r *Repository) checkRepeats(ctx context.Context, b Broker, plan []streamRestore, skipExisting bool) error {
	unfinished := slices.ContainsFunc(plan, func(p streamRestore) bool { return !p.skip && (p.earlier == nil || p.earlier.Restore.Pending) })
	for i := range plan {
		p := &plan[i]
		if p.earlier == nil || p.earlier.Restore.Pending {
			continue
		}
		switch changed, err := r.hasChanged(ctx, b, p); {
		case err != nil:
			return fmt.Errorf("compare stream %s with the backup: %w", p.request.Spec.Name, err)
		case !changed:
			p.warnf("an earlier run has restored it, so its records, consumer groups and counters were left as they are")
		case skipExisting:
			p.skip = true
		case unfinished:
			p.warnf("an earlier run has restored it, and it has changed since, so its consumer groups can be ahead of the streams restored now; " +
				"move them back with 'felix group seek', or restore it again beside its changes with --as")
		default:
			return fmt.Errorf("stream %s already exists and has changed since it was restored from this backup, and %w; "+
				"deleting it would lose those changes, so restore beside it with --as, or use --skip-existing", p.request.Spec.Name, ErrExists)
		}
	}
	return nil
}

// hasChanged reports whether a restored stream has gained shards or records, or lost records.
func (r *Repository) hasChanged(ctx context.Context, b Broker, p *streamRestore) (bool, error) {
	st := p.earlier
	if st.Spec.Shards != p.Spec.Shards {
		return true, nil
	}
	for i := range p.Shards {
		ref := admin.ShardRef{Name: st.Spec.Name, Incarnation: st.Incarnation, Shard: uint32(i), PageVersion: admin.StoredPages}
		page, err := retry(ctx, func(ctx context.Context) (admin.LogPage, error) { return b.ReadLog(ctx, ref, math.MaxInt64) })
		// A token that may only restore gets the listed offsets, which can be behind.
		if errors.Is(err, &admin.Error{Code: admin.CodeForbidden}) && i < len(st.Shards) {
			page, err = admin.LogPage{OldestOffset: st.Shards[i].OldestOffset, NextOffset: st.Shards[i].NextOffset}, nil
		}
		if err != nil {
			return false, err
		}
		shard := &p.Shards[i]
		table, err := r.readShardTable(ctx, shard)
		if err != nil {
			return false, err
		}
		if page.NextOffset > st.Restore.ResumeOffset || min(page.OldestOffset, shard.Next) > max(shard.First, table.trimOffset()) {
			return true, nil
		}
	}
	return false, nil
}
