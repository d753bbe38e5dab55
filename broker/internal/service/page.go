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
	pageBudget = 64 << 20
)

// Page contains consecutive records of a shard, or those of them that match the source's filter. A filtered page can be
// empty although Next is below End.
type Page struct {
	Records []stream.Record
	// Next is where the following page starts, and End is the committed mark.
	Next, End uint64
}

// Read calls respond with a page of at most limit records of one shard. The page is valid until respond returns. Like
// Subscribe, Read checks the authorization again, never redirects, and may return a *stream.CursorError.
func (src *Source) Read(index uint32, from wire.Start, limit int, respond func(*Page)) error {
	svc := src.opened.conn.svc
	wait := WaitBudget{limit: svc.PublishIngressWait, canceled: src.opened.conn.ctx.Done()}
	defer wait.stop()
	busy := svc.Overloaded("page_reads", "too many pages are being read")
	if !svc.pages.acquire(pageBytes, &wait) {
		return busy
	}
	defer svc.pages.Release(pageBytes)
	page, err := src.readPage(index, from, limit)
	if err != nil {
		return err
	}
	if len(page.Records) == 1 && page.Records[0].Size() > pageBytes {
		size := int64(page.Records[0].Size())
		if !svc.pages.TryAcquire(size) {
			return busy
		}
		defer svc.pages.Release(size)
	}
	respond(page)
	return nil
}

// readPage reads a page under a temporary subscription, which resolves the start position and keeps a mirror updated.
func (src *Source) readPage(index uint32, from wire.Start, limit int) (*Page, error) {
	sub, err := src.Subscribe(index, from, nil)
	if err != nil {
		return nil, err
	}
	defer sub.Cancel()
	shard, page := sub.Shard(), &Page{Next: sub.StartOffset(), End: sub.LiveOffset()}
	if page.Next >= page.End {
		return page, nil
	}
	ctx, cancel := context.WithTimeout(src.opened.conn.ctx, src.opened.conn.svc.PrepareWait)
	defer cancel()
	// Wait for the records, because a newly opened mirror may still be receiving them.
	if poll(ctx, func() bool { return shard.Mark() >= min(page.End, page.Next+uint64(limit)) }) {
		page.Records, page.Next, err = shard.Read(ctx, stream.ReadOptions{From: page.Next, End: page.End, MaxRecords: limit, MaxBytes: pageBytes, Keys: src.Keys()})
	}
	if len(page.Records) == 0 && page.Next == sub.StartOffset() && ctx.Err() != nil {
		return nil, notServedError(&stream.Elsewhere{})
	}
	return page, err
}
