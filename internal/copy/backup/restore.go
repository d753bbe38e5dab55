package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/rules/oldbroker"
)

// ErrPartial reports that Restore completed all streams except those that the broker rejected.
var ErrPartial = errors.New("the restore is partial")

// Restored is the result of Restore.
type Restored struct {
	Backup  string           `json:"backup"`
	Created time.Time        `json:"created"`
	Streams []RestoredStream `json:"streams"`
}

// RestoredStream is the outcome for one stream.
type RestoredStream struct {
	Name string `json:"name"`
	// Skipped is set if the stream was not restored because an unrelated stream has its name.
	Skipped    bool   `json:"skipped,omitempty"`
	Durability string `json:"durability,omitempty"`
	// Records counts the records copied by this run. Expired counts those among them that exceed the stream's age
	// limit.
	Records      int64  `json:"records"`
	Expired      int64  `json:"expired,omitempty"`
	ResumeOffset uint64 `json:"resume_offset,omitempty"`
	// Backup is the newest backup that the stream's data came from.
	Backup string `json:"backup,omitempty"`
	// Warnings describe how the stream may differ from the one that was requested.
	Warnings []string `json:"warnings,omitempty"`
}

type streamRestorer struct {
	*Repository

	broker           Broker
	stream           admin.Stream
	until            time.Time
	later            bool // whether the backup can have progress from after until
	records, expired atomic.Int64

	hasGroups, rewoundGroups atomic.Bool
	plainOnly                atomic.Bool // whether the broker has rejected compressed batches
}

// Restore creates streams from a backup. Repeating it continues an interrupted restore.
// With ErrPartial, it also returns the result for the streams that were not rejected.
func (r *Repository) Restore(ctx context.Context, b Broker, o RestoreOptions) (Restored, error) {
	sel, err := r.selectSources(ctx, &o)
	if err != nil {
		return Restored{}, err
	}
	stored, err := r.listChunks(ctx)
	if err != nil {
		return Restored{}, err
	}
	for _, s := range sel.streams {
		if err := stored.checkStream(ctx, &s.streamBackup); err != nil {
			return Restored{}, err
		}
		for i := range s.Shards {
			// Earlier releases could store a first offset that lies inside an offset gap, after a trim. Move such an
			// offset to the end of the gap.
			shard := &s.Shards[i]
			if shard.First, err = r.afterGap(ctx, shard.Chunks, shard.First); err != nil {
				return Restored{}, shardError(s.Spec.Name, i, err)
			}
		}
	}
	existing, err := listStreams(ctx, b)
	if err != nil {
		return Restored{}, err
	}
	plan, err := planRestore(sel, existing, &o)
	if err == nil {
		err = r.checkCompactedUntil(ctx, plan, o.Until)
	}
	if err == nil {
		err = r.checkRepeats(ctx, b, plan, o.SkipExisting)
	}
	if err == nil {
		err = r.announceState(ctx, plan, o.Until)
	}
	if err == nil && !o.NoRevocations { // every broker applies the merge before the creations that follow it
		err = r.restoreRevocations(ctx, b, sel, &o)
	}
	if err != nil {
		return Restored{}, err
	}
	streams, refused, err := beginAll(ctx, b, plan)
	if err != nil {
		return Restored{}, err
	}
	r.warnCacheGroups(ctx, plan, existing, o.Until)
	canRewind := sync.OnceValue(func() bool { return r.precedingBackupHasAll(ctx, sel) })
	result := Restored{Backup: sel.id, Created: sel.created, Streams: make([]RestoredStream, 0, len(plan))}
	for i := range plan {
		if refused[i] != nil {
			continue
		}
		w := &streamRestorer{Repository: r, broker: b, stream: streams[i], until: o.Until, later: plan[i].isLaterThan(o.Until)}
		if w.stream.Spec.IsCache() && !w.later { // a rewind would omit the counters
			w.until = time.Time{}
		}
		if w.stream.Restore.Pending {
			if err := w.run(ctx, plan[i].Shards); err != nil {
				return Restored{}, fmt.Errorf("%w; unfinished streams reject clients until you repeat the restore or delete them", err)
			}
		}
		w.warnGroups(&plan[i], canRewind)
		s := RestoredStream{
			Name: plan[i].request.Spec.String(), Skipped: plan[i].skip, Durability: w.stream.Spec.Durability,
			Records: w.records.Load(), Expired: w.expired.Load(), ResumeOffset: w.stream.Restore.ResumeOffset,
		}
		if !s.Skipped {
			s.Backup, s.Warnings = plan[i].backup, plan[i].warnings
		}
		result.Streams = append(result.Streams, s)
	}
	if err := errors.Join(refused...); err != nil {
		return result, fmt.Errorf("%w: restored %d of %d streams: %w; create such a stream to accept that, or use --stream with --as to read its rows under a new name",
			ErrPartial, len(result.Streams), len(plan), err)
	}
	return result, nil
}

// beginAll creates all streams before any is filled, so that after an interruption each unfinished stream is marked as
// pending and no application can take its name. refused has the rejections that do not prevent restoring the other streams.
func beginAll(ctx context.Context, b Broker, plan []streamRestore) (streams []admin.Stream, refused []error, err error) {
	streams, refused = make([]admin.Stream, len(plan)), make([]error, len(plan))
	unequal := announceUnequalShards(plan)
	for i := range plan {
		p := &plan[i]
		if p.skip {
			continue
		}
		streams[i], err = p.begin(ctx, b)
		if rejection := unequalShardsRejection(unequal, err); rejection != nil {
			return nil, nil, rejection
		}
		if refused[i] = firstOffsetRejection(p, err); refused[i] == nil && err != nil {
			return nil, nil, fmt.Errorf("create stream %s: %w", p.request.Spec.Name, err)
		}
	}
	return streams, refused, nil
}

// afterGap returns the end of the offset gap that contains the given offset. If the offset is in no gap, afterGap
// returns it unchanged.
func (r *Repository) afterGap(ctx context.Context, chunks []chunk, offset uint64) (uint64, error) {
	for _, c := range chunks {
		if c.First < offset && offset < c.Next && seglog.MayHaveGap(c.First, c.Next) {
			records, err := r.readChunk(ctx, c)
			if end, inside := seglog.GapEnd(records, offset); inside {
				return end, err
			}
			return offset, err
		}
	}
	return offset, nil
}

// firstOffsetRejection returns an error if err means that a Postgres stream cannot begin at its original offset.
func firstOffsetRejection(p *streamRestore, err error) error {
	switch e, ok := errors.AsType[*admin.Error](err); {
	case !ok:
		return nil
	case e.Detail != nil && e.Detail.Reason == admin.ReasonFirstOffset:
		return err
	case oldbroker.RejectsPostgresOffset(e.Message):
		return fmt.Errorf("stream %s began at offset %d, which the broker cannot check until you upgrade it, "+
			"so the stream could have other records and lack its consumer groups and commit values", p.request.Spec.Name, p.FirstOffset)
	}
	return nil
}

func (w *streamRestorer) run(ctx context.Context, shards []shardBackup) error {
	name := w.stream.Spec.Name
	finish := admin.FinishRestoreRequest{Incarnation: w.stream.Incarnation, NextOffsets: make([]uint64, len(shards))}
	g, shardCtx := errgroup.WithContext(ctx)
	g.SetLimit(maxWorkers)
	for i := range shards {
		g.Go(func() (err error) {
			ref := admin.ShardRef{Name: name, Incarnation: w.stream.Incarnation, Shard: uint32(i)}
			finish.NextOffsets[i], err = w.copyShard(shardCtx, ref, &shards[i])
			if err == nil {
				err = w.restoreState(shardCtx, ref, &shards[i], finish.NextOffsets[i])
			}
			return shardError(name, i, err)
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if _, err := retry(ctx, func(ctx context.Context) (admin.Stream, error) { return w.broker.FinishRestore(ctx, name, finish) }); err != nil {
		return fmt.Errorf("finish the restore of stream %s: %w", name, err)
	}
	return nil
}

// copyShard imports the records that the shard lacks, up to w.until if set, and returns the shard's next offset.
func (w *streamRestorer) copyShard(ctx context.Context, ref admin.ShardRef, shard *shardBackup) (uint64, error) {
	next, err := w.importRecords(ctx, ref, nil)
	if err != nil {
		return 0, err
	}
	for _, c := range shard.Chunks {
		if c.Next <= next {
			continue
		}
		records, err := w.readChunk(ctx, c)
		if err == nil {
			records, err = seglog.RecordsFrom(records, next)
		}
		if err != nil {
			return 0, err
		}
		stripProducers(records, shard.Compaction.Point)
		all, settled := len(records), 0
		for settled < all && records[settled].Base < max(shard.settled, shard.Compaction.Point) {
			settled++
		}
		records = records[:settled+len(recordsUntil(records[settled:], w.until))]
		late := len(records) < all
		for len(records) > 0 {
			n := logpage.Fit(records)
			if next, err = w.importPage(ctx, ref, records[:n]); err != nil {
				return 0, err
			}
			records = records[n:]
		}
		if late {
			break
		}
	}
	return next, nil
}

// importPage imports records that fit in one page. It expands them for a broker below format version 8.
func (w *streamRestorer) importPage(ctx context.Context, ref admin.ShardRef, records []seglog.Record) (next uint64, err error) {
	if !w.plainOnly.Load() {
		next, err = w.importRecords(ctx, ref, records)
		if rejected := isInvalidRequest(err) || errors.Is(err, &admin.Error{Code: admin.CodeRefused}); !rejected || logpage.Plain(records...) {
			return next, err
		}
		w.plainOnly.Store(true)
	}
	plain := make([]seglog.Record, len(records))
	for i := range records {
		if plain[i], err = records[i].Expand(); err != nil {
			return 0, err
		}
	}
	for len(plain) > 0 && err == nil {
		n := logpage.Fit(plain)
		next, err = w.importRecords(ctx, ref, plain[:n])
		plain = plain[n:]
	}
	return next, err
}

func (w *streamRestorer) importRecords(ctx context.Context, ref admin.ShardRef, records []seglog.Record) (next uint64, err error) {
	body := logpage.Append(nil, records...)
	result, err := retry(ctx, func(ctx context.Context) (admin.ImportResult, error) { return w.broker.ImportLog(ctx, ref, body) })
	if err != nil {
		return 0, explainRejectedRecords(err, records)
	}
	n := countEvents(records...)
	w.records.Add(int64(n))
	w.Progress(n)
	if age := time.Duration(w.stream.Spec.Retention.MaxAge); age > 0 {
		cutoff := w.Now().Add(-age).UnixMicro()
		for _, r := range records {
			if r.TimeMicros < cutoff {
				w.expired.Add(int64(countEvents(r)))
			}
		}
	}
	return result.NextOffset, nil
}

// begin creates the stream. It warns if the broker cannot store the stream's shard history.
func (p *streamRestore) begin(ctx context.Context, b Broker) (admin.Stream, error) {
	request := p.request
	send := func(ctx context.Context) (admin.Stream, error) { return b.BeginRestore(ctx, request) }
	st, err := retry(ctx, send)
	if isInvalidRequest(err) && request.Placement != 0 {
		request.Placement = 0
		st, err = retry(ctx, send)
	}
	if isInvalidRequest(err) && request.StateBytes+request.QuorumStateBytes > 0 {
		request.StateBytes, request.QuorumStateBytes = 0, 0 // earlier releases reject unknown fields
		st, err = retry(ctx, send)
	}
	if isInvalidRequest(err) && oldbroker.RejectsField(err.Error(), "sealed") {
		request.ShardHistory = request.ShardHistory.Unsealed()
		st, err = retry(ctx, send)
	}
	if isInvalidRequest(err) && oldbroker.RejectsField(err.Error(), "shard_history") {
		request.ShardHistory = nil
		st, err = retry(ctx, send)
	}
	if err == nil && len(st.ShardHistory) < len(p.request.ShardHistory) {
		p.warnf("the shard history requires format version 7 and was not restored, so keys that moved to added shards are ordered only within each shard")
	}
	return st, err
}
