package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/logpage"
)

const (
	// smallChunkBytes is the size below which a final chunk is rewritten together with the records that follow it.
	// Otherwise frequent backups would accumulate tiny chunks.
	smallChunkBytes = 256 << 10
	// maxRestarts is how many times the copy of a shard may restart before the backup fails. A copy restarts if
	// retention or compaction overtakes it, or a leader change invalidates its state snapshot.
	maxRestarts = 8
)

type shardCopy struct {
	*backupRun

	ref       admin.ShardRef
	result    shardBackup
	openChunk chunk  // offsets and record count of the chunk in buf
	buf       []byte // the chunk being filled
	hasState  bool
	started   bool
	purges    int // restarts caused by the copy rule

	mark         uint64      // the newest committed mark that a confirmed leader has reported
	newestMicros int64       // the latest time of the records that copyToMark added
	groups       []object    // set by copyGroups
	cache        shardBackup // set by copyCache
	tableAtMark  shardTable  // set by copyToMark
	trimmed      uint64      // set by countTrimmed
}

func (w *shardCopy) notice(ctx context.Context, text string) {
	adminretry.Noticef(ctx, "stream %s shard %d %s", w.ref.Name, w.ref.Shard, text)
}

type page struct {
	oldest, next   uint64
	records        []seglog.Record
	marks          compactionMarks // zero unless compaction can have changed the records
	compactedBytes int64           // size of the log, or 0 if it is not compacted
}

func (w *shardCopy) readPage(ctx context.Context, from uint64) (page, error) {
	ref := w.ref
	// Most copies outrun the purges, and frequent backups must not delay those indefinitely.
	ref.PageVersion, ref.HoldTombstones = admin.StoredPages, w.purges > 0
	p, err := retry(ctx, func(ctx context.Context) (admin.LogPage, error) {
		p, err := w.broker.ReadLog(ctx, ref, from)
		if err == nil && p.NextOffset < w.mark { // a deposed leader has responded
			err = fmt.Errorf("%w: its log ends at offset %d, below the committed mark %d", adminretry.ErrNotReady, p.NextOffset, w.mark)
		}
		return p, err
	})
	if err != nil {
		return page{}, err
	}
	w.hasState = w.hasState || p.HasState
	records, err := logpage.Parse(p.Records)
	// Earlier releases can report an oldest offset inside an offset gap. Read again from the end of the gap.
	if end, inside := seglog.GapEnd(records, p.OldestOffset); inside {
		rest, err := w.readPage(ctx, end)
		rest.oldest = max(rest.oldest, end)
		return rest, err
	}
	result := page{oldest: p.OldestOffset, next: p.NextOffset, records: records, compactedBytes: p.Compaction.LogBytes}
	switch c := p.Compaction; {
	case max(from, p.OldestOffset) < c.Point:
		result.marks = compactionMarks{Point: c.Point, Cleaned: c.Cleaned, Purged: c.Purged}
	case slices.ContainsFunc(records, logpage.IsCompacted):
		err = errors.New("the response has compacted records but no Felix-Compaction header for them; check that no proxy removes it")
	}
	return result, err
}

// copyRecords copies the shard up to the committed mark that its first read reports, or further if compaction
// passes that mark.
func (w *shardCopy) copyRecords(ctx context.Context) error {
	if !w.started && w.result.Next == 0 {
		w.started = true
		if unchanged, err := w.reusePrevious(ctx); err != nil || unchanged {
			return err
		}
	}
	var end uint64
	for restarts := 0; ; {
		p, err := w.readPage(ctx, w.result.Next)
		if err != nil {
			return err
		}
		if p.oldest > w.result.Next { // the broker has since removed the records copied so far
			if restarts++; restarts > maxRestarts {
				return errors.New("retention removes records faster than the backup copies them; raise the limit or use --exclude")
			}
			w.result, w.buf, end = shardBackup{First: p.oldest, Next: p.oldest}, w.buf[:0], 0
		}
		end = max(cmp.Or(end, p.next), p.marks.Point, w.result.Compaction.Point)
		if w.result.Next >= p.next && !w.result.isComplete() { // only a standby ends below its compaction point
			return errBehindCompaction
		}
		if w.result.Next < end {
			if err := w.appendPage(ctx, p, recordsBelow(p.records, end)); err != nil {
				return err
			}
		}
		if w.result.Next >= end {
			return w.flush(ctx)
		}
	}
}

// recordsBelow drops the records that start at or after end.
func recordsBelow(records []seglog.Record, end uint64) []seglog.Record {
	return slices.DeleteFunc(records, func(r seglog.Record) bool { return r.Base >= end })
}

// copyTo copies the records below end, which is an earlier committed mark and therefore a record boundary.
func (w *shardCopy) copyTo(ctx context.Context, end uint64) error {
	for w.result.Next < end {
		p, err := w.readPage(ctx, w.result.Next)
		if err != nil {
			return err
		}
		if first := min(p.oldest, end); first > w.result.Next { // the broker has since removed the records copied so far
			w.result, w.buf = shardBackup{First: first, Next: first}, w.buf[:0]
		} else if err := w.appendPage(ctx, p, recordsBelow(p.records, end)); err != nil {
			return err
		}
	}
	return w.flush(ctx)
}

// copyToMark copies every record that was acknowledged before the call. It reads the state first, because that read is
// linearizable and a read of the log is not.
func (w *shardCopy) copyToMark(ctx context.Context) error {
	table, err := w.currentShardTable(ctx)
	if err != nil {
		return err
	}
	w.tableAtMark, w.newestMicros = table, 0
	return w.copyRecords(ctx)
}

// copyToCut copies the records that are no later than the newest record of any shard. The backup then has no record,
// commit or cache entry without the writes that preceded it.
func (w *shardCopy) copyToCut(ctx context.Context) error {
	for end := uint64(math.MaxUint64); w.cutMicros > 0 && w.result.Next < end; {
		p, err := w.readPage(ctx, w.result.Next)
		if err != nil {
			return err
		}
		if p.oldest > w.result.Next {
			w.notice(ctx, "may end earlier than the backup's point in time, because its next records were removed during the backup")
			break
		}
		if p.marks.Point > 0 {
			w.notice(ctx, "ends later than the backup's point in time, because its next records were compacted during the backup")
			return w.copyRecords(ctx)
		}
		end = min(end, p.next) // with a wrong clock, the cut can be far in the future
		records := recordsUntil(p.records, time.UnixMicro(w.cutMicros))
		if len(records) == 0 {
			break
		}
		if err := w.appendPage(ctx, p, records); err != nil {
			return err
		}
	}
	return w.flush(ctx)
}

// reusePrevious adopts the previous backup's chunks if the shard still contains that backup's last record. The check is
// needed because a volume rollback keeps the incarnation but can assign the same offsets to other records.
func (w *shardCopy) reusePrevious(ctx context.Context) (unchanged bool, err error) {
	shards := w.previous[w.ref.Incarnation]
	if int(w.ref.Shard) >= len(shards) || len(shards[w.ref.Shard].Chunks) == 0 {
		return false, nil
	}
	old := shards[w.ref.Shard]
	p, err := w.readPage(ctx, old.Next-1)
	if err != nil || len(p.records) == 0 {
		return false, err
	}
	if tail, err := tailDigest(p.records[0]); err != nil || tail != old.Tail {
		return false, err
	}
	first := p.oldest
	// Reuse nothing if the shard starts before the previous backup does. That backup must have read a log that lacked
	// its oldest segments.
	if first < old.Chunks[0].First {
		return false, nil
	}
	chunks := slices.DeleteFunc(slices.Clone(old.Chunks), func(c chunk) bool { return c.Next <= first })
	if _, restart := old.Compaction.copy(p.marks, old.Next, false); restart || !worthReusing(chunks, p) {
		return false, nil
	}
	if chunks, err = w.reusableChunks(ctx, chunks); err != nil {
		return false, err
	}
	for len(chunks) > 0 && p.next > old.Next && chunks[len(chunks)-1].Bytes < smallChunkBytes {
		chunks = chunks[:len(chunks)-1]
	}
	if len(chunks) == 0 {
		return false, nil
	}
	w.result = shardBackup{First: first, Next: chunks[len(chunks)-1].Next, Tail: old.Tail, Chunks: chunks, Compaction: old.Compaction}
	return w.result.Next == p.next, nil
}

// countTrimmed counts the records of the first chunk that precede the shard's first offset.
func (w *shardCopy) countTrimmed(ctx context.Context) error {
	first := w.result.First
	if w.result.chunksStart() >= first {
		return nil
	}
	c := w.result.Chunks[0]
	if c.Records == c.Next-c.First { // every offset has a record, so the chunk need not be downloaded
		w.trimmed = first - c.First
		return nil
	}
	records, err := w.readChunk(ctx, c)
	if isUnusable(err) { // possible only with NoVerify
		w.notice(ctx, fmt.Sprintf("cannot be restored; repeat the backup without --no-verify: %v", err))
		return nil
	}
	if err == nil {
		records, err = seglog.RecordsFrom(records, first)
	}
	w.trimmed = c.Records - min(c.Records, uint64(countEvents(records...)))
	return err
}

// tailDigest identifies the last offset of a record by its position, time and payload. It does not
// depend on how a replica grouped events into records.
func tailDigest(r seglog.Record) (string, error) {
	r, err := r.PartAt(r.Next() - 1)
	if err == nil {
		r, err = r.Expand()
	}
	if err != nil {
		return "", err
	}
	r.HasProducer = false
	last, err := seglog.RecordsFrom([]seglog.Record{r}, r.Next()-1)
	return digest(logpage.Append(nil, last...)), err
}

// appendPage appends the given leading records of p, unless the copy rule makes it empty the copy.
func (w *shardCopy) appendPage(ctx context.Context, p page, records []seglog.Record) (err error) {
	if len(records) == 0 || records[0].Base != w.result.Next {
		return fmt.Errorf("the log changed during the backup and does not continue at offset %d", w.result.Next)
	}
	if accepted, err := w.acceptPage(p); !accepted {
		return err
	}
	for _, r := range records {
		if len(w.buf) == 0 {
			w.buf, w.openChunk = append(w.buf, chunkHeader...), chunk{First: r.Base}
		}
		w.buf = logpage.Append(w.buf, r)
		w.openChunk.Stored = w.openChunk.Stored || !logpage.Plain(r)
		w.openChunk.Records += uint64(countEvents(r))
		w.result.Next, w.newestMicros = r.Next(), max(w.newestMicros, r.TimeMicros)
		if len(w.buf) >= chunkBytes {
			if err := w.flush(ctx); err != nil {
				return err
			}
		}
	}
	w.Progress(countEvents(records...))
	w.result.Tail, err = tailDigest(records[len(records)-1])
	return err
}

func (w *shardCopy) flush(ctx context.Context) error {
	if len(w.buf) == 0 {
		return nil
	}
	copy(w.buf, w.openChunk.header())
	o, err := w.upload(ctx, w.buf)
	if err != nil {
		return err
	}
	w.openChunk.object, w.openChunk.Next = o, w.result.Next
	w.result.Chunks, w.buf = append(w.result.Chunks, w.openChunk), w.buf[:0]
	return nil
}
