package pglog

import (
	"context"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// historyWait limits how long a history read waits for an unavailable database. The subscription then ends and the
	// client resubscribes.
	historyWait = 10 * time.Second
	// maxUnreservedFrame is the size up to which Read returns a page's first frame even if it exceeds maxBytes. If the
	// frame exceeds both, Read returns no frames and reports the required size in Page.Need.
	maxUnreservedFrame = 256 << 10
)

// history serves subscribers that are behind the tail ring.
type history struct{ l *Log }

var _ stream.Sparse = history{}

// Reader implements stream.History.
func (h history) Reader(from uint64) stream.Reader {
	return &reader{l: h.l, next: from, ctx: context.Background()}
}

// Oldest implements stream.History.
func (h history) Oldest() uint64 { return h.l.oldest.Load() }

// RecordsEnd implements stream.Sparse. The result can be below the committed mark, because EndAt skips an offset. A
// broker that processes a deletion late can call EndAt after the stream was recreated.
func (h history) RecordsEnd() uint64 { return h.l.recordsEnd.Load() }

// Close implements stream.History.
func (h history) Close() error { return h.l.Close() }

// reader reads history sequentially through the shared page cache.
type reader struct {
	l    *Log
	next uint64
	ctx  context.Context //nolint:containedctx // set by Bind; ends with the subscription
}

var _ stream.Held = (*reader)(nil)

// Bind implements stream.Held.
func (r *reader) Bind(ctx context.Context) { r.ctx = ctx }

// Release implements stream.Held. A reader has no resources between reads.
func (r *reader) Release() {}

// Seek implements stream.Reader.
func (r *reader) Seek(offset uint64) { r.next = offset }

// Read implements stream.Reader.
func (r *reader) Read(limit uint64, maxBytes int, buf []byte) (seglog.Page, error) {
	start := r.next
	page := seglog.Page{First: start, Next: start, Frames: buf[:0]}
	if start >= limit {
		return page, nil
	}
	pg, err := r.fetchPage(start, limit)
	if err != nil {
		return page, err
	}
	if oldest := r.l.oldest.Load(); start < oldest {
		return page, &seglog.TooOldError{Requested: start, Oldest: oldest}
	}
	if pg.tooLarge != nil && pg.to <= start {
		return page, pg.tooLarge
	}
	page.Next = min(pg.to, limit)
	for i := range pg.runs {
		run, at := &pg.runs[i], max(start, pg.runs[i].base)
		if run.end() <= start {
			continue
		}
		if at >= limit {
			break
		}
		skip := int(at - run.base)
		n := min(int(run.records.Count), int(limit-run.base)) - skip
		records := run.records.Slice(uint32(skip), uint32(skip+n))
		size := wire.OffsetFrameOverhead + records.Size()
		if len(page.Frames) > 0 && len(page.Frames)+size > maxBytes {
			page.Next = at
			break
		}
		if len(page.Frames) == 0 {
			page.First, page.Skipped = at, at-start
			if size > maxUnreservedFrame && size > maxBytes {
				page.Next, page.Need = at, size
				return page, nil
			}
		}
		page.Frames = wire.AppendOffsetFrame(page.Frames, at, records)
		page.Times = page.Times.Set(at, run.firstTime)
		page.Records++
		if at+uint64(n) >= limit {
			page.Next = limit
		}
	}
	r.next = page.Next
	return page, nil
}

// fetchPage returns a page that contains the given offset. It retries failures for up to historyWait.
func (r *reader) fetchPage(at, limit uint64) (*page, error) {
	ctx, cancel := context.WithTimeout(context.Background(), historyWait)
	defer cancel()
	wait := newBackoff(time.Second)
	for {
		pg, err := r.l.db.pages.get(r.l, at, limit, func(from, below uint64) (*page, error) { return r.l.loadPage(ctx, from, below) })
		if err == nil {
			return pg, nil
		}
		if r.l.isClosing() {
			return nil, seglog.ErrClosed
		}
		if sleep.UntilWoken(r.ctx, wait.NextBackOff(), r.l.tailerDone) != nil || ctx.Err() != nil {
			return nil, err
		}
	}
}

func (l *Log) loadPage(ctx context.Context, from, below uint64) (*page, error) {
	p, err := l.db.borrowPool()
	if err != nil {
		return nil, err
	}
	defer p.release()
	// After a database rollback, history reads fail until runTailer accepts the log again.
	if t := l.lastError.Load(); t != nil && isRollback(t.err) {
		return nil, t.err
	}
	if err := p.history.acquire(ctx); err != nil {
		return nil, err
	}
	defer p.history.release()
	prev := l.watermark.Load()
	pg, err := p.read(ctx, l.cfg.Stream, from, below, pageRows, pageBytes, prev.mark)
	if err != nil {
		l.db.reportFailure()
		return nil, err
	}
	l.db.cfg.Metrics.HistoryReads.Inc()
	if err := prev.check(l.cfg.Stream, pg); err != nil {
		l.wake()
		return nil, err
	}
	if pg.next < below { // the database lacks served offsets, as on a lagging replica
		return nil, &WentBackError{Stream: l.cfg.Stream, Seen: below, Next: pg.next}
	}
	l.advanceOldest(pg.oldest)
	return pg, nil
}
