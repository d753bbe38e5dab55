package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/logpage"
)

const (
	// smallChunkBytes is the size below which a final chunk is rewritten together with the records that follow it.
	// Otherwise frequent backups would accumulate tiny chunks.
	smallChunkBytes = 256 << 10
	// maxRestarts is how many times the copy of a shard may restart before the backup fails. A copy restarts if
	// retention overtakes it or a leader change invalidates its state snapshot.
	maxRestarts = 8
)

type shardCopy struct {
	*backupRun

	ref       admin.ShardRef
	result    shardBackup
	openChunk chunk  // offsets and record count of the chunk in buf
	buf       []byte // the chunk being filled
	hasState  bool
}

type page struct {
	oldest, next uint64
	records      []seglog.Record
}

func (w *shardCopy) readPage(ctx context.Context, from uint64) (page, error) {
	p, err := retry(ctx, func(ctx context.Context) (admin.LogPage, error) { return w.broker.ReadLog(ctx, w.ref, from) })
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
	return page{oldest: p.OldestOffset, next: p.NextOffset, records: records}, err
}

// run copies the shard up to the committed mark that its first read reports.
func (w *shardCopy) run(ctx context.Context) error {
	if unchanged, err := w.reusePrevious(ctx); err != nil || unchanged {
		return err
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
		if end == 0 {
			end = p.next
		}
		if w.result.Next < end {
			// Drop the records at or after the committed mark. The mark is always on a record boundary.
			records := slices.DeleteFunc(p.records, func(r seglog.Record) bool { return r.Base >= end })
			if err := w.appendRecords(ctx, records); err != nil {
				return err
			}
		}
		if w.result.Next >= end {
			return w.flush(ctx)
		}
	}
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
	if i := slices.IndexFunc(chunks, func(c chunk) bool { return !w.stored.isReusable(c.object) }); i >= 0 {
		chunks = chunks[:i]
	}
	if n := len(chunks); n > 0 && p.next > old.Next && chunks[n-1].Bytes < smallChunkBytes {
		chunks = chunks[:n-1]
	}
	if len(chunks) == 0 {
		return false, nil
	}
	w.result = shardBackup{First: first, Next: chunks[len(chunks)-1].Next, Tail: old.Tail, Chunks: chunks}
	return w.result.Next == p.next, nil
}

// tailDigest identifies the last offset of a record by its position, time and payload. It does not
// depend on how a replica grouped events into records.
func tailDigest(r seglog.Record) (string, error) {
	r.HasProducer = false
	last, err := seglog.RecordsFrom([]seglog.Record{r}, r.Next()-1)
	return digest(logpage.Append(nil, last...)), err
}

func (w *shardCopy) appendRecords(ctx context.Context, records []seglog.Record) (err error) {
	if len(records) == 0 || records[0].Base != w.result.Next {
		return fmt.Errorf("the log changed during the backup and does not continue at offset %d", w.result.Next)
	}
	for _, r := range records {
		if len(w.buf) == 0 {
			w.buf, w.openChunk = append(w.buf, chunkHeader...), chunk{First: r.Base}
		}
		w.buf = logpage.Append(w.buf, r)
		w.openChunk.Records += uint64(countEvents(r))
		w.result.Next = r.Next()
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
	o, err := w.upload(ctx, w.buf)
	if err != nil {
		return err
	}
	w.openChunk.object, w.openChunk.Next = o, w.result.Next
	w.result.Chunks, w.buf = append(w.result.Chunks, w.openChunk), w.buf[:0]
	return nil
}

// upload stores an object unless the target already has a readable copy.
func (w *shardCopy) upload(ctx context.Context, data []byte) (object, error) {
	o := object{SHA256: digest(data), Bytes: int64(len(data))}
	if w.stored.isReusable(o) {
		return o, nil
	}
	w.uploaded.Add(o.Bytes)
	return o, w.Store.Put(ctx, o.key(), data)
}
