package backup

import (
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/format/shardstate"
)

// announceState adds the least memory that the state of all new streams needs to the first of their requests. A broker that
// lacks that memory then rejects the restore before any stream is created.
func (r *Repository) announceState(ctx context.Context, plan []streamRestore, until time.Time) error {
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
			var size int64
			var err error
			if p.isLaterThan(until) {
				size, err = r.rewoundMemory(ctx, &p.Shards[j], until)
			} else {
				size, err = r.stateMemory(ctx, &p.Shards[j], func(shardstate.Change) bool { return true })
			}
			if err != nil {
				return shardError(p.Spec.Name, j, err)
			}
			*total += uint64(size)
		}
	}
	return nil
}

// rewoundMemory returns the memory of the entries that have not changed since the restore time, and of the earlier groups.
func (r *Repository) rewoundMemory(ctx context.Context, shard *shardBackup, until time.Time) (size int64, err error) {
	if shard.earlier != nil {
		size, err = r.stateMemory(ctx, shard.earlier, isGroupEntry)
	}
	if err != nil || len(shard.State) == 0 {
		return size, err
	}
	end, _, err := r.endAt(ctx, shard, until)
	if err != nil || end <= shard.First {
		return size, err
	}
	unchanged, err := r.stateMemory(ctx, shard, func(c shardstate.Change) bool {
		return (c.Table == shardstate.TableCommits || c.Table == shardstate.TableCache || c.IsMessageID()) && c.Version < end
	})
	return size + unchanged, err
}

// stateMemory returns the memory of the selected entries that remain after all of a shard's pages are applied. The pages
// are a snapshot in key order and then the changes during the backup, so only a key that is out of order can be a repeat.
func (r *Repository) stateMemory(ctx context.Context, shard *shardBackup, selected func(shardstate.Change) bool) (total int64, err error) {
	type tableKey struct {
		table shardstate.Table
		key   string
	}
	memory := func(c shardstate.Change) int64 {
		if c.Deleted || !selected(c) {
			return 0
		}
		return shardstate.EntryMemory(len(c.Key), len(c.Value))
	}
	var highest [shardstate.Tables]string
	changed := make(map[tableKey]int64)
	err = r.eachStateEntry(ctx, shard, func(c shardstate.Change) {
		if total += memory(c); c.Key > highest[c.Table] {
			highest[c.Table] = c.Key
		} else {
			changed[tableKey{c.Table, c.Key}] = 0
		}
	})
	if err != nil || len(changed) == 0 {
		return total, err
	}
	err = r.eachStateEntry(ctx, shard, func(c shardstate.Change) {
		if replaced, ok := changed[tableKey{c.Table, c.Key}]; ok {
			total, changed[tableKey{c.Table, c.Key}] = total-replaced, memory(c)
		}
	})
	return total, err
}
