package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// maxReuseFactor limits the size of reused chunks, as a multiple of the size of the compacted log.
const maxReuseFactor = 2

var (
	// errPurged means that the copied records may include a value whose tombstone the broker no longer has.
	errPurged = errors.New("compaction removes tombstones faster than the backup copies them; raise the tombstone lifetime or use --exclude")
	// errCompacted means that a record cannot be compared, because compaction has removed it.
	errCompacted = errors.New("the record was compacted")
)

// compactionMarks is seglog.CompactionMarks as a manifest stores it.
type compactionMarks struct {
	Point   uint64 `json:"point"`
	Cleaned uint64 `json:"cleaned"`
	Purged  uint64 `json:"purged"`
	Swept   uint64 `json:"-"`
}

// copy is seglog.CompactionMarks.Copy.
func (m compactionMarks) copy(source compactionMarks, end uint64, empty bool) (_ compactionMarks, restart bool) {
	next, restart := seglog.CompactionMarks(m).Copy(seglog.CompactionMarks(source), end, empty)
	return compactionMarks(next), restart
}

// isComplete reports whether the records include a successor of every record that compaction removed.
func (s *shardBackup) isComplete() bool { return s.Next >= s.Compaction.Point }

// acceptPage applies the copy rule to a page that continues the copy. If it returns false, it has emptied the copy.
func (w *shardCopy) acceptPage(p page) (bool, error) {
	marks, restart := w.result.Compaction.copy(p.marks, w.result.Next, w.result.Next == w.result.First)
	if !restart {
		w.result.Compaction = marks
		return true, nil
	}
	if w.purges++; w.purges > maxRestarts {
		return false, errPurged
	}
	w.result, w.buf = shardBackup{First: p.oldest, Next: p.oldest}, w.buf[:0]
	return false, nil
}

// worthReusing reports whether chunks are small enough to stand for the log that p was read from.
func worthReusing(chunks []chunk, p page) bool {
	var size int64
	for _, c := range chunks {
		size += c.Bytes
	}
	return p.compactedBytes == 0 || size < maxReuseFactor*p.compactedBytes
}

// checkCompactedUntil rejects a restore time at which a shard had records that were compacted before its backup.
func (r *Repository) checkCompactedUntil(ctx context.Context, plan []streamRestore, until time.Time) error {
	for _, p := range plan {
		for i := range p.Shards {
			shard := &p.Shards[i]
			need := shard.Compaction.Point
			if p.skip || until.IsZero() || need <= max(shard.First, shard.settled) {
				continue
			}
			end, _, err := r.endAt(ctx, shard, until)
			if err == nil && end < need {
				remedy := "an earlier --backup"
				if p.baseBackup != "" {
					remedy = "--backup " + p.baseBackup
				}
				err = fmt.Errorf("backup %s is compacted up to offset %d, which is later than --until, so keys would be missing or outdated; "+
					"use a later --until or %s, or select the other streams with --stream", p.backup, shard.Compaction.Point, remedy)
			}
			if err != nil {
				return shardError(p.Spec.Name, i, err)
			}
		}
	}
	return nil
}

// compactionMayHideUse reports whether a shard from index first on existed at a time and is compacted. Removed offsets
// retain only their latest append time, so such a shard can appear to have been empty.
func (s *restoreSource) compactionMayHideUse(first int, until time.Time) bool {
	for i := first; i < len(s.Shards); i++ {
		addedLater := func(a wire.ShardAddition) bool { return int(a.From) <= i && a.TimeMicros > until.UnixMicro() }
		if s.Shards[i].Compaction.Point > s.Shards[i].First && !slices.ContainsFunc(s.ShardHistory, addedLater) {
			return true
		}
	}
	return false
}

// mergeCompaction is like mergeRetention for the compaction settings.
func (s *restoreSource) mergeCompaction(before *restoreSource) {
	a, b := &s.Spec.Compaction, before.Spec.Compaction
	if a.Enabled && (!b.Enabled || a.MinLag < b.MinLag || a.TombstoneLifetime < b.TombstoneLifetime) {
		a.Enabled, a.MinLag, a.MaxLag = b.Enabled, max(a.MinLag, b.MinLag), higherLimit(a.MaxLag, b.MaxLag)
		a.TombstoneLifetime = max(a.TombstoneLifetime, b.TombstoneLifetime)
		s.warnf("its compaction differs between backups %s and %s, so the settings that retain more were restored", before.backup, s.backup)
	}
}

// stripProducers removes the producer fields below the compaction point, as the broker does. A reused chunk still has
// them, and would restore a sequence that the producer has since passed.
func stripProducers(records []seglog.Record, point uint64) {
	for i := 0; i < len(records) && records[i].Base < point; i++ {
		records[i].HasProducer = false
	}
}

// resetCompaction replaces the shard's compaction state, which can be newer than the restored records. Restored
// tombstones begin a new lifetime.
func (t shardTable) resetCompaction(marks compactionMarks, now time.Time) {
	delete(t, shardstate.KeyCompaction)
	delete(t, shardstate.KeyPurged)
	if marks.Purged > 0 {
		t.apply(shardstate.Change{Table: shardstate.TableShard, Key: shardstate.KeyPurged, Entry: shardstate.Entry{Version: marks.Purged}})
	}
	if point := marks.Point; point > 0 {
		t.apply(shardstate.Compaction{Before: point, Pending: []shardstate.Decision{{Before: point, Micros: now.UnixMicro()}}}.Change())
	}
}
