package service

import (
	"context"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// pageBytes limits the size of a page, unless its first record is larger.
	pageBytes = 1 << 20
	// pageBudget limits the total size of the pages being read or sent. Further reads wait, then fail as overloaded.
	// A tenant can use half of it.
	pageBudget = 64 << 20
	// pageReaderDivisor limits one reader's part of pageBudget, so that a slow client cannot block the others.
	pageReaderDivisor = 16
)

// Page contains consecutive records of a shard, or those of them that match the source's filter. A filtered page can be
// empty although Next is below End.
type Page struct {
	Records []stream.Record
	// Next is where the following page starts, and End is the committed mark.
	Next, End uint64
	// Horizon belongs to the start of the following page.
	Horizon wire.Horizon

	svc   *Service
	shard *stream.Shard
}

// Read calls respond with a page of at most limit records of one shard. The page is valid until respond returns. Like
// Subscribe, Read checks the authorization again, never redirects, and may return a *stream.CursorError. The end of ctx
// interrupts a wait for memory. respond must call Page.CountSent.
func (src *Source) Read(ctx context.Context, index uint32, from wire.Start, limit int, respond func(*Page)) error {
	a := &src.opened
	svc, id := a.conn.svc, a.pageReaderID()
	hold := pageHold{budgets: [...]*Budget{&a.tenant.joinPageReader(svc, id).pages, &a.tenant.pages, &svc.pages}}
	defer a.tenant.leavePageReader(id)
	defer hold.release()
	for size := int64(pageBytes); hold.await(ctx, svc, size); {
		page, err := src.readPage(index, from, limit)
		if err != nil {
			return err
		}
		if len(page.Records) == 1 && int64(page.Records[0].Size()) > size {
			if size = int64(page.Records[0].Size()); !hold.tryResize(size) {
				continue // read the record again, so that the wait holds no memory
			}
		}
		respond(page)
		return nil
	}
	return svc.Overloaded("page_reads", "too many pages are being read")
}

// pageHold is one page's part of the budgets of its reader, its tenant and the broker.
type pageHold struct {
	budgets [3]*Budget
	held    int64
}

// await acquires n bytes for an empty hold, and reports whether it succeeded. The wait behind the reader's own pages is
// the longer one, because it depends on the client's bandwidth and affects no other client.
func (h *pageHold) await(ctx context.Context, svc *Service, n int64) bool {
	turn := WaitBudget{limit: svc.Egress.SlowConsumerTimeout(), canceled: ctx.Done()}
	defer turn.stop()
	shared := WaitBudget{limit: svc.PublishIngressWait, canceled: ctx.Done()}
	defer shared.stop()
	if !h.budgets[0].acquire(n, &turn) {
		return false
	}
	if !acquireAll(h.budgets[1:], n, &shared) {
		h.budgets[0].Release(n)
		return false
	}
	h.held = n
	return true
}

// tryResize replaces the hold with one of n bytes, without waiting. If it returns false, the hold is empty.
func (h *pageHold) tryResize(n int64) bool {
	if h.release(); acquireAll(h.budgets[:], n, nil) {
		h.held = n
	}
	return h.held > 0
}

func (h *pageHold) release() {
	releaseAll(h.budgets[:], h.held)
	h.held = 0
}

// pageReaderID identifies one user's requests on one network connection. A Conn cannot, because each HTTP/2 request has
// its own. The subject separates the users of a proxy's connection.
type pageReaderID struct{ remote, subject string }

func (a *readAccess) pageReaderID() pageReaderID {
	return pageReaderID{a.conn.Remote, a.principal.Subject}
}

type pageReader struct {
	// buffers is separate from pages, because the holder of a PageBuffer waits for further pages.
	pages, buffers Budget
	reads          int // guarded by tenant.mu
}

// joinPageReader returns the budgets of a reader, which exist until every read has called leavePageReader.
func (t *tenant) joinPageReader(s *Service, id pageReaderID) *pageReader {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.pageReaders[id]
	if r == nil {
		r = &pageReader{pages: s.shareOf(&s.pages, pageReaderDivisor), buffers: s.shareOf(&s.pages, pageReaderDivisor)}
		t.pageReaders[id] = r
	}
	r.reads++
	return r
}

func (t *tenant) leavePageReader(id pageReaderID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.pageReaders[id]
	if r.reads--; r.reads == 0 {
		delete(t.pageReaders, id)
	}
}

// readPage reads a page under a temporary subscription, which resolves the start position and keeps a fed shard updated.
func (src *Source) readPage(index uint32, from wire.Start, limit int) (*Page, error) {
	sub, err := src.Subscribe(index, from, nil)
	if err != nil {
		return nil, err
	}
	defer sub.Cancel()
	shard, page := sub.Shard(), &Page{Next: sub.StartOffset(), End: sub.LiveOffset(), svc: src.opened.conn.svc, shard: sub.Shard()}
	if page.Horizon = sub.Horizon(); page.Next >= page.End {
		return page, nil
	}
	ctx, cancel := context.WithTimeout(src.opened.conn.ctx, src.opened.conn.svc.PrepareWait)
	defer cancel()
	// Wait for the records, because a newly opened fed shard may still be receiving them.
	if poll(ctx, func() bool { return shard.Mark() >= min(page.End, page.Next+uint64(limit)) }) {
		page.Records, page.Next, err = shard.Read(ctx, stream.ReadOptions{
			From: page.Next, End: page.End, MaxRecords: limit, MaxBytes: pageBytes, Keys: src.Keys(), Horizon: page.Horizon,
		})
	}
	if len(page.Records) == 0 && page.Next == sub.StartOffset() && ctx.Err() != nil {
		return nil, notServedError(&stream.Elsewhere{})
	}
	return page, err
}
