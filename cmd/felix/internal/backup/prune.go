package backup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/cmd/felix/internal/objstore"
)

// PruneOptions selects the backups to retain. A backup that matches either rule is retained, and
// so are the newest backup and the newest complete one that has records.
type PruneOptions struct {
	Keep       int
	KeepWithin time.Duration
	DryRun     bool
}

// Pruned is the result of Prune.
type Pruned struct {
	Kept       []string `json:"kept"`
	Deleted    []string `json:"deleted"`
	FreedBytes int64    `json:"freed_bytes"`
	// Deferred reports that unused chunks were left because a backup is in progress.
	Deferred bool `json:"deferred,omitempty"`
}

// Prune deletes old backups and the chunks that no remaining backup uses.
func (r *Repository) Prune(ctx context.Context, o PruneOptions) (result Pruned, err error) {
	if _, err := r.candidates(ctx, ""); err != nil {
		return result, err
	}
	if o.DryRun {
		result, _, err = r.planPrune(ctx, o)
		return result, err
	}
	err = r.withLease(ctx, pruneLease, createLease, func(ctx context.Context, l *lease) error {
		var unused chunkSizes
		if result, unused, err = r.planPrune(ctx, o); err != nil {
			return err
		}
		if l.contended {
			result.Deferred, result.FreedBytes, unused = true, 0, nil
		}
		for _, id := range result.Deleted {
			if err := r.Store.Delete(ctx, manifestKey(id)); err != nil {
				return err
			}
		}
		for key := range unused {
			if err := l.check(); err != nil { // a later backup may have reused the chunk
				return err
			}
			if err := r.Store.Delete(ctx, key); err != nil {
				return err
			}
		}
		return nil
	})
	return result, err
}

func (r *Repository) planPrune(ctx context.Context, o PruneOptions) (Pruned, chunkSizes, error) {
	plan := Pruned{Kept: []string{}, Deleted: []string{}}
	ids, err := r.candidates(ctx, "")
	if err != nil {
		return plan, nil, err
	}
	stored, err := r.listChunks(ctx)
	if err != nil {
		return plan, nil, err
	}
	used, keptRecords := make(map[string]bool), false
	for i, id := range ids {
		m, err := r.manifest(ctx, id)
		if err != nil {
			return plan, nil, fmt.Errorf("nothing was deleted, because the chunks of one backup are unknown: %w", err)
		}
		// Scheduled backups of an emptied cluster must not displace the last useful one.
		useful := m.summary().Records > 0 && stored.check(m.Streams) == nil
		recent := o.KeepWithin > 0 && r.Now().Sub(m.Created) < o.KeepWithin
		if i >= max(o.Keep, 1) && !recent && (keptRecords || !useful) {
			plan.Deleted = append(plan.Deleted, id)
			continue
		}
		plan.Kept, keptRecords = append(plan.Kept, id), keptRecords || useful
		for j := range m.Streams {
			for object := range m.Streams[j].objects() {
				used[object.key()] = true
			}
		}
	}
	unused := make(chunkSizes)
	for key, size := range stored {
		if !used[key] && (strings.HasSuffix(key, chunkSuffix) || strings.HasSuffix(key, objstore.PartialSuffix)) {
			unused[key] = size
			plan.FreedBytes += size
		}
	}
	return plan, unused, nil
}
