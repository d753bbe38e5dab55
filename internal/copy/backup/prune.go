package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/internal/copy/adminretry"
)

// PruneOptions selects the backups to retain: the Keep newest backups and all those younger than KeepWithin. Prune also
// always retains the newest backup and the newest backup with records that passes verification. It retains the last
// copy of a stream too, unless DeleteLastCopies is set or a later backup recorded that the stream was deleted. It
// always retains a stream's newest complete copy if the newer copies are partial.
type PruneOptions struct {
	Keep             int
	KeepWithin       time.Duration
	DeleteLastCopies bool
	DryRun           bool
}

// Pruned is the result of Prune.
type Pruned struct {
	Kept       []string `json:"kept"`
	Deleted    []string `json:"deleted"`
	FreedBytes int64    `json:"freed_bytes"`
	// LastCopies lists the backups that were retained only because they contain the last copy of a stream. It maps each
	// backup's id to the names of those streams.
	LastCopies map[string][]string `json:"last_copies,omitempty"`
	// CompleteCopies lists the backups that were retained because the newer backups have only partial copies of a stream.
	// It maps each backup's id to the names of those streams.
	CompleteCopies map[string][]string `json:"complete_copies,omitempty"`
	// Deferred is set if unused chunks were not deleted because a backup is in progress.
	Deferred bool `json:"deferred,omitempty"`
}

// Prune deletes the backups that o does not retain, and the chunks that no remaining backup uses. While a backup is in
// progress, Prune deletes no chunks. With o.DryRun, it returns the result without deleting anything.
func (r *Repository) Prune(ctx context.Context, o PruneOptions) (result Pruned, err error) {
	if _, err := r.selectIDs(ctx, ""); err != nil {
		return result, err
	}
	if o.DryRun {
		result, _, err = r.planPrune(ctx, o)
		return result, err
	}
	err = r.withLease(ctx, pruneLeaseSuffix, createLeaseSuffix, func(ctx context.Context, l *lease) error {
		var unused []string
		if result, unused, err = r.planPrune(ctx, o); err != nil {
			return err
		}
		if l.contended {
			result.Deferred, result.FreedBytes, unused = true, 0, nil
		}
		// Delete the oldest backup first, so that a backup that records a stream's deletion outlives the stream's
		// copies.
		for _, id := range slices.Backward(result.Deleted) {
			if err := r.Store.Delete(ctx, manifestKey(id)); err != nil {
				return err
			}
		}
		for _, key := range unused {
			// Stop if the lease has expired, because a new backup may then reuse the chunk.
			if err := l.checkValid(); err != nil {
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

// planPrune decides which backups to delete, and returns the keys of the objects that no retained backup uses.
func (r *Repository) planPrune(ctx context.Context, o PruneOptions) (plan Pruned, unused []string, _ error) {
	ids, err := r.selectIDs(ctx, "")
	if err != nil {
		return plan, nil, err
	}
	stored, err := r.listChunks(ctx)
	if err != nil {
		return plan, nil, err
	}
	policy := prunePlanner{
		PruneOptions: o, now: r.Now(), covered: make(map[string]bool),
		plan: Pruned{Kept: []string{}, Deleted: []string{}, LastCopies: make(map[string][]string), CompleteCopies: make(map[string][]string)},
	}
	check := replacementCheck{Repository: r, stored: stored, intact: make([]bool, len(stored.chunks))}
	complete := completeCopies{found: make(map[string]bool), deleted: make(map[string]bool)}
	used := make([]bool, len(stored.chunks))
	for _, id := range ids {
		b, err := r.readUsage(ctx, id, stored)
		if err != nil {
			return plan, nil, fmt.Errorf("nothing was deleted, because the chunks of one backup are unknown: %w", err)
		}
		keep := policy.retains(b)
		if names := complete.neededFrom(b); len(names) > 0 {
			if !keep {
				policy.plan.CompleteCopies[id], keep = names, true
			}
			if b.isUseful() {
				check.replacement = b // older copies are deleted only if this one passes verification
			}
		}
		if b.isUseful() {
			if keep, err = check.retains(ctx, b, keep); err != nil {
				return plan, nil, fmt.Errorf("nothing was deleted, because the newest backup could not be verified: %w", err)
			}
		}
		keep = policy.decide(b, keep)
		if complete.add(b, keep); keep {
			for _, i := range b.chunks {
				used[i] = true
			}
		}
	}
	plan = policy.plan
	for i := range stored.chunks {
		if c := &stored.chunks[i]; !used[i] {
			unused, plan.FreedBytes = append(unused, c.object().key()), plan.FreedBytes+int64(c.size)
		}
	}
	for _, o := range stored.leftovers {
		unused, plan.FreedBytes = append(unused, o.Key), plan.FreedBytes+o.Size
	}
	return plan, unused, nil
}

// backupUsage describes the chunks and streams of one backup, for pruning.
type backupUsage struct {
	*manifest // the backup's manifest, read without its Streams field

	chunks                 []int32           // indexes into chunkIndex.chunks
	streams                map[string]string // names of the streams, by incarnation
	intactStreams          map[string]string // those with no missing objects
	hasRecords, incomplete bool
}

func (b *backupUsage) isUseful() bool { return b.hasRecords && !b.incomplete }

func (r *Repository) readUsage(ctx context.Context, id string, stored chunkIndex) (_ *backupUsage, err error) {
	empty := func() backupUsage {
		return backupUsage{streams: make(map[string]string), intactStreams: make(map[string]string)}
	}
	b, lacking := new(empty()), false
	var missing []object // the first missing object of each stream
	b.manifest, err = r.readManifest(ctx, id, visitor{
		reset: func() { *b, lacking, missing = empty(), false, nil },
		chunk: func(c chunk) {
			i, intact := stored.find(c.object)
			if i >= 0 {
				b.chunks = append(b.chunks, int32(i))
			}
			if !intact && !lacking {
				missing = append(missing, c.object)
			}
			lacking, b.hasRecords = lacking || !intact, b.hasRecords || c.Records > 0
		},
		stream: func(s *streamBackup) {
			if b.streams[s.Incarnation] = s.Spec.String(); !lacking {
				b.intactStreams[s.Incarnation] = s.Spec.String()
			}
			b.incomplete, lacking = b.incomplete || lacking, false
		},
	})
	if err == nil && b.notes != nil {
		b.notes.Revocations, b.notes.SignOuts = nil, nil // a prune retains the notes of all backups
	}
	// An incomplete stream does not count as a last copy, so the listing alone is not enough evidence.
	for i := 0; err == nil && i < len(missing); i++ {
		err = stored.confirmMissing(ctx, missing[i])
	}
	return b, err
}

type prunePlanner struct {
	PruneOptions

	now     time.Time
	plan    Pruned
	covered map[string]bool // stream incarnations that were deleted or are already in a retained backup
}

// retains reports whether Keep or KeepWithin selects the next backup.
func (p *prunePlanner) retains(b *backupUsage) bool {
	return len(p.plan.Kept) < max(p.Keep, 1) || p.KeepWithin > 0 && p.now.Sub(b.Created) < p.KeepWithin
}

// decide adds b to the plan and reports whether it is retained, which it is if keep is set or it has a last copy. It
// must be called for each backup, newest first.
func (p *prunePlanner) decide(b *backupUsage, keep bool) bool {
	if !keep && !p.DeleteLastCopies {
		for incarnation, name := range b.intactStreams {
			if !p.covered[incarnation] {
				p.plan.LastCopies[b.ID], keep = append(p.plan.LastCopies[b.ID], name), true
			}
		}
		slices.Sort(p.plan.LastCopies[b.ID])
	}
	if b.notes != nil {
		for _, incarnation := range b.notes.Deleted {
			p.covered[incarnation] = true
		}
	}
	if !keep {
		p.plan.Deleted = append(p.plan.Deleted, b.ID)
		return false
	}
	for incarnation := range b.intactStreams {
		p.covered[incarnation] = true
	}
	p.plan.Kept = append(p.plan.Kept, b.ID)
	return true
}

// replacementCheck lets a prune delete a complete backup with records only if a verified one replaces it. Neither corrupt
// backups nor those of an emptied cluster can therefore displace it.
type replacementCheck struct {
	*Repository

	stored      chunkIndex
	intact      []bool       // the objects in stored that have been verified
	replacement *backupUsage // a retained backup
}

// retains reports whether b must be retained, which it must if keep is set. It must be called newest first.
func (c *replacementCheck) retains(ctx context.Context, b *backupUsage, keep bool) (bool, error) {
	if c.replacement == nil {
		c.replacement, keep = b, true
	}
	if keep {
		return true, nil
	}
	slices.Sort(b.chunks)
	for _, i := range c.replacement.chunks {
		// An object that both backups use needs no check: if it is corrupt, b is no better.
		if _, shared := slices.BinarySearch(b.chunks, i); shared || c.intact[i] {
			continue
		}
		_, err := c.readObject(ctx, c.stored.chunks[i].object())
		if isUnusable(err) {
			adminretry.Noticef(ctx, "backup %s is retained because backup %s failed verification: %v", b.ID, c.replacement.ID, err)
			c.replacement = b
			return true, nil
		}
		if err != nil {
			return false, err
		}
		c.intact[i] = true
	}
	return false, nil
}
