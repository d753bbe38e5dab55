package adminapi

import (
	"context"
	"errors"
	"sync"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/lifecycle/sizelimit"
)

// lazyLeadersView returns a function that calls leadersView at most once. The view is empty if the stream is not open.
func (a Streams) lazyLeadersView(ctx context.Context, name catalog.Name) func() *admin.Stream {
	return sync.OnceValue(func() *admin.Stream {
		if s := a.Registry.Get(name); s != nil {
			return new(a.leadersView(ctx, s))
		}
		return &admin.Stream{}
	})
}

// protectRecords completes a change so that the stream keeps the records that fit its size limit. It returns an error if
// that is impossible.
func (a Streams) protectRecords(e *catalog.Entry, change catalog.Change, view func() *admin.Stream) (catalog.Change, error) {
	after := change.Apply(e.Spec)
	if after.Shards < e.Spec.Shards || after.Validate() != nil {
		return change, nil //nolint:nilerr // the catalog rejects the change with its own error
	}
	var st admin.Stream
	if max(e.Spec.Retention.MaxBytes, after.Retention.MaxBytes) > 0 {
		st = *view()
	}
	sizes := shardSizes(e, &st, wholeRing)
	err := sizelimit.CheckRemoval(&e.Spec, &after, sizes, a.DefaultTailBytes)
	switch {
	case !a.Capabilities.Enabled(capability.ShardLimits):
		change.ShardLimit, err = nil, errors.Join(err, sizelimit.CheckEqualShares(&e.Spec, &after, sizes))
	case change.ShardLimit != nil:
		change.ShardLimit = &catalog.ShardLimit{Bytes: change.ShardLimit.Bytes, Basis: e.Spec}
	default:
		change.ShardLimit = &catalog.ShardLimit{Bytes: sizelimit.AfterChange(&e.Spec, &after, shardSizes(e, &st, ringRecords)), Basis: e.Spec}
	}
	if err != nil {
		return change, fatalError(admin.CodeRefused, "cannot update stream %s: %v", e.Spec.Name, err)
	}
	return change, nil
}

// wholeRing measures a Memory shard for a refusal, which must not underestimate.
func wholeRing(k *admin.Shard) int64 { return k.TailBytes }

// ringRecords measures a Memory shard for dividing the limit, where an overestimate would evict records.
func ringRecords(k *admin.Shard) int64 { return k.TailRecordBytes }

// shardSizes returns the bytes that each shard of e counts toward the size limit. st may be older than e.
func shardSizes(e *catalog.Entry, st *admin.Stream, ring func(*admin.Shard) int64) []int64 {
	sizes := make([]int64, e.Spec.Shards)
	for i := range sizes {
		sizes[i] = sizelimit.Unknown
		if st.Incarnation != e.Incarnation || i >= len(st.Shards) {
			continue
		}
		switch k := &st.Shards[i]; {
		case e.Spec.Durability == catalog.Memory && k.Error == "":
			sizes[i] = ring(k)
		case k.LogBytes > 0 && k.OldestOffset+k.GapOffsets >= k.NextOffset: // only headers and removed records
			sizes[i] = 0
		case k.LogBytes > 0:
			sizes[i] = k.LogBytes
		}
	}
	return sizes
}

// countedSizes is like shardSizes, but omits the records that compaction may still remove.
func countedSizes(e *catalog.Entry, st *admin.Stream) []int64 {
	sizes := shardSizes(e, st, ringRecords)
	for i, size := range sizes {
		if e.Spec.Compaction.Enabled && size > 0 {
			sizes[i] = min(size, st.Shards[i].Compaction.CountedBytes)
		}
	}
	return sizes
}

// HasShardLimit reports whether a stream's shards have a raised limit that LowerShardLimits may lower.
func HasShardLimit(s *registry.Stream) bool {
	e := s.Entry
	writable := !e.Deleting && !e.Restore.Pending && !e.Mirror.Standby
	return writable && e.Spec.ShardBytes != 0
}

// LowerShardLimits lowers the shard limit of each stream whose shards together exceed the stream's size limit. The streams
// must satisfy HasShardLimit.
func (a Streams) LowerShardLimits(ctx context.Context, streams []*registry.Stream) error {
	var entries []*catalog.Entry
	var views []admin.Stream
	for _, s := range streams {
		entries, views = append(entries, s.Entry), append(views, a.streamView(s))
	}
	if len(views) == 0 {
		return nil
	}
	a.fillRemoteStatus(ctx, views)
	var errs []error
	for i, e := range entries {
		limit := sizelimit.AfterGrowth(&e.Spec, countedSizes(e, &views[i]))
		if limit == e.Spec.ShardBytes {
			continue
		}
		_, err := a.Registry.Update(ctx, e.Spec.Name, catalog.Change{
			ShardLimit: &catalog.ShardLimit{Bytes: limit, Basis: e.Spec}, If: catalog.Condition{Incarnation: e.Incarnation},
		})
		if !errors.Is(err, catalog.ErrConflict) && !errors.Is(err, catalog.ErrNotFound) && !errors.Is(err, catalog.ErrDeleting) && !errors.Is(err, catalog.ErrStandby) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
