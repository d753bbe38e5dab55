package cleaner

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

const (
	// A batch ends at searchBatchBytes, so that a request and its response fit a call between brokers. A tombstone
	// counts as its key plus tombstoneOverhead.
	searchBatchBytes, tombstoneOverhead = 1 << 20, 96
	// These limit each read of the shard's own log.
	searchReadRecords, searchReadBytes = 1024, 256 << 10
)

// tombstoneSearch tells a review which of a shard's tombstones have an older value in another shard.
type tombstoneSearch struct {
	keeper *keeper
	entry  *catalog.Entry
	shard  *keptShard
	review *compaction.Review

	batch    []tombstone
	bytes    int64
	asked    bool            // whether another shard was searched
	surveyed map[uint32]bool // the shards whose surveys cover all values that precede the tombstones
}

type tombstone struct {
	key    []byte
	offset uint64
	rank   wire.Rank
	shards []uint32 // the shards that can have the key, or nil for all
	needed bool
}

func (t *tombstoneSearch) run(ctx context.Context) error {
	defer t.clearBatch()
	p := newPacer(t.keeper.traffic.Sum)
	for _, span := range t.review.Spans {
		o := stream.ReadOptions{From: span.From, End: span.To, MaxRecords: searchReadRecords, MaxBytes: searchReadBytes}
		for o.From < o.End && !t.review.Full() {
			records, next, err := t.shard.ReadRetained(ctx, o)
			if err != nil {
				return fmt.Errorf("read the shard's tombstones: %w", err)
			}
			o.From = next
			if err = p.wait(ctx, t.collect(records)); err == nil && t.bytes >= searchBatchBytes {
				err = t.flush(ctx)
			}
			if err != nil {
				return err
			}
		}
	}
	return t.flush(ctx)
}

// collect adds the tombstones among records to the batch, and returns the size of all records.
func (t *tombstoneSearch) collect(records []stream.Record) (size int) {
	layout, before := t.entry.Layout(), t.bytes
	for i := range records {
		r := &records[i]
		if size += r.Size(); !r.Keyed || !r.Null {
			continue
		}
		found := tombstone{key: slices.Clone(r.Key), offset: r.Offset, rank: layout.Rank(t.shard.index, r.Offset, &r.Attributes)}
		if !layout.Placement().Unbounded() {
			found.shards = layout.ShardsOf(r.Key)
		}
		t.batch, t.bytes = append(t.batch, found), t.bytes+int64(len(r.Key)+4*cap(found.shards)+tombstoneOverhead)
	}
	t.keeper.Memory.Charge(memory.Replication, t.bytes-before)
	return size
}

func (t *tombstoneSearch) clearBatch() {
	t.keeper.Memory.Charge(memory.Replication, -t.bytes)
	t.batch, t.bytes = nil, 0
}

// flush searches for the keys of the batch, and adds the results to the review.
func (t *tombstoneSearch) flush(ctx context.Context) error {
	for other := range t.entry.Spec.Shards {
		if err := t.ask(ctx, other); err != nil {
			return fmt.Errorf("search shard %d for deleted keys: %w", other, err)
		}
	}
	for _, found := range t.batch {
		t.review.Add(found.offset, found.needed)
	}
	t.clearBatch()
	return nil
}

// survey returns what another shard's values show about their hashes.
func (t *tombstoneSearch) survey(ctx context.Context, other uint32) (_ shardplan.Placement, err error) {
	surveys := t.keeper.surveys[t.entry.Incarnation]
	s := surveys[other]
	if !t.surveyed[other] {
		err = t.keeper.finder.SurveyValues(ctx, t.entry, other, &s)
		surveys[other], t.surveyed[other] = s, err == nil
	}
	return s.Facts, err
}

// ask marks the tombstones of the batch that have an older value in the given shard.
func (t *tombstoneSearch) ask(ctx context.Context, other uint32) error {
	var keys [][]byte
	open := map[string][]*tombstone{} // a key repeats if this replica has missed a pass
	for i := range t.batch {
		if found := &t.batch[i]; other != t.shard.index && !found.needed && (found.shards == nil || slices.Contains(found.shards, other)) {
			same := open[string(found.key)]
			if open[string(found.key)] = append(same, found); same == nil {
				keys = append(keys, found.key)
			}
		}
	}
	if len(keys) == 0 {
		return nil
	}
	t.asked = true
	layout := t.entry.Layout()
	if !layout.Routed {
		facts, err := t.survey(ctx, other)
		keys = slices.DeleteFunc(keys, func(key []byte) bool { return !layout.MayHold(other, facts, key) })
		if err != nil || len(keys) == 0 {
			return err
		}
	}
	return t.keeper.finder.FindValues(ctx, t.entry, other, keys, func(v compaction.Value) {
		value := wire.Attributes{Keyed: true, Key: keys[v.Key], TimeMicros: v.TimeMicros, HasProducerTime: v.HasProducerTime}
		rank := layout.Rank(other, v.Offset, &value)
		for _, found := range open[string(value.Key)] {
			found.needed = found.needed || rank < found.rank || rank == found.rank && other < t.shard.index
		}
	})
}
