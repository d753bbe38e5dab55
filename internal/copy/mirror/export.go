package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/copy/lostshard"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/text/usertext"
)

// Extra is the part of the target's stream that its source may lack.
type Extra struct {
	Stream *admin.Stream
	// From has the first such offset of each shard.
	From []uint64
	// Exact reports whether the source is known to lack every record from those offsets on.
	Exact bool
	// Compacted reports whether either stream is compacted, so that a record replaces the value of its key.
	Compacted bool
	// TombstoneLifetime is how long the source retains a deletion at least, unless its size limit removes it. It is 0
	// if the source shares no history with the target, so that none of its deletions concerns these records.
	TombstoneLifetime time.Duration
	// Lost lists the shards that have no records to read.
	Lost []uint32

	client *admin.Client
}

// FindExtra locates the records that a resync of a stream would destroy. In doubt, it selects a whole shard.
// It omits lost shards, which may never return, so that the records of the others can still be saved.
func (r Runbook) FindExtra(ctx context.Context, name admin.Name) (*Extra, error) {
	p, err := r.describePair(ctx, name)
	lost := lostshard.Of(p.dst)
	switch {
	case err != nil:
		return nil, err
	case p.dst == nil:
		return nil, errors.New("the target has no such stream")
	case logShards(p.dst) == 0:
		return nil, errors.New("only Durable and Quorum streams have a log that can be compared")
	case unavailableShard(p.dst, "target", lost...) != "":
		return nil, errors.New(unavailableShard(p.dst, "target", lost...))
	case len(lost) > 0:
		adminretry.Noticef(ctx, "the lost shards %v of %s are not exported; %s", lost, name, usertext.ExportLostShards)
	}
	extra := &Extra{Stream: p.dst, From: make([]uint64, logShards(p.dst)), Exact: true, client: r.Target, Lost: lost}
	extra.Compacted = p.dst.Spec.Compaction.Enabled || p.src != nil && p.src.Spec.Compaction.Enabled
	if p.src != nil && p.isRelated() {
		extra.TombstoneLifetime = tombstoneLifetime(p.src)
	}
	for i := range extra.From {
		if slices.Contains(lost, uint32(i)) {
			continue
		}
		var known bool
		if extra.From[i], known, err = r.sharedEnd(ctx, p, i); err != nil {
			return nil, wrap(fmt.Sprint("compare shard ", i), err)
		}
		if shard, _ := shardOf(p.dst, i); !known && shard.NextOffset > shard.OldestOffset {
			extra.Exact = false
			adminretry.Noticef(ctx, "%s", wholeShardNotice(p, i))
		}
	}
	return extra, nil
}

// wholeShardNotice explains why an export has all records of a shard.
func wholeShardNotice(p pair, i int) string {
	_, available := shardOf(p.src, i)
	exists := i < logShards(p.src) && !slices.Contains(lostshard.Of(p.src), uint32(i))
	if exists && !available && p.isComparable() {
		return fmt.Sprintf("warning: shard %d is unavailable in the other cluster, so this cluster's whole shard is exported; "+
			"export again when it is available, because publishing this export would repeat records", i)
	}
	return fmt.Sprintf("the clusters do not show where shard %d began to differ, so all its records are exported", i)
}

func tombstoneLifetime(st *admin.Stream) time.Duration {
	lifetime := time.Duration(st.Spec.Compaction.TombstoneLifetime)
	if age := time.Duration(st.Spec.Retention.MaxAge); age > 0 {
		return min(lifetime, age)
	}
	return lifetime
}

// isComparable reports whether the offsets of two existing streams can show where they began to differ.
func (p pair) isComparable() bool { return p.isRelated() && p.dst.Mirror.Stopped == "" }

// sharedEnd returns the offset below which the source has, or had, every record of the target's shard.
func (m *Mirror) sharedEnd(ctx context.Context, p pair, i int) (end uint64, known bool, _ error) {
	src, listed := shardOf(p.src, i)
	dst, _ := shardOf(p.dst, i)
	switch {
	case !listed || !p.isComparable():
		return 0, false, nil
	case decide(p).copies:
		return min(src.NextOffset, dst.NextOffset), true, nil
	case isDrill(p.dst) && p.src.Mirror.Turn < p.dst.Mirror.Turn:
		return src.NextOffset, true, nil // the target's own records follow its gap
	}
	// A forced promotion of the source has appended a gap to what it had copied. The gap covers the end of the target.
	ref := sourceRef(p.src, i)
	ref.MaxBytes = 1
	records, _, err := readRecords(ctx, m.Source, ref, min(dst.NextOffset, src.NextOffset))
	if err != nil || len(records) == 0 || records[0].Kind != seglog.KindGap || records[0].Base > dst.NextOffset {
		return 0, false, err
	}
	return records[0].Base, true, nil
}

func readRecords(ctx context.Context, c *admin.Client, ref admin.ShardRef, from uint64) ([]seglog.Record, *admin.LogPage, error) {
	page, err := adminretry.Do(ctx, func(ctx context.Context) (admin.LogPage, error) { return c.ReadLog(ctx, ref, from) })
	if err != nil {
		return nil, nil, err
	}
	records, err := logpage.Parse(page.Records)
	return records, &page, err
}

// Scan visits the records of a shard from about Extra.From to the end that its leader first reports. The first batch can
// begin earlier.
func (e *Extra) Scan(ctx context.Context, shard int, visit func(seglog.Record) error) error {
	if slices.Contains(e.Lost, uint32(shard)) {
		return nil
	}
	ref := sourceRef(e.Stream, shard)
	ref.MaxBytes = minPageBytes // the caller may scan all shards at once
	from := min(e.From[shard], e.Stream.Shards[shard].NextOffset)
	for end, first := uint64(0), true; first || from < end; first = false {
		records, page, err := readRecords(ctx, e.client, ref, from)
		if err != nil {
			return err
		}
		if first {
			from, end = max(from, page.OldestOffset), page.NextOffset
		}
		switch {
		case page.OldestOffset > from:
			return fmt.Errorf("offsets %d to %d were removed during the export", from, page.OldestOffset-1)
		case len(records) == 0 && from < end:
			return fmt.Errorf("offset %d: %w", from, logpage.ErrNoRecords)
		}
		for _, r := range records {
			if err := r.EachPart(visit); err != nil {
				return err
			}
			from = r.Next()
		}
	}
	return nil
}
