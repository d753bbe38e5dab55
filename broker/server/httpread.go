package server

import (
	"context"

	"felix.dev/felix/broker/internal/httpapi"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// httpPageBytes limits a page, unless its first record is larger.
	httpPageBytes = 1 << 20
	// httpPageBudget limits the pages that are being read or sent.
	httpPageBudget = 64 << 20
)

func (h *httpSession) Read(index uint32, from wire.Start, limit int, respond func(*httpapi.Page)) error {
	s, pages := h.session(), h.conn.srv.httpPages
	defer s.waitBudget.stop()
	busy := refuseAfter(wire.CodeOverloaded, "page_reads", s.srv.cfg.OverloadRetry, "too many pages are being read")
	if !pages.acquire(httpPageBytes, &s.waitBudget) {
		return busy
	}
	defer pages.release(httpPageBytes)
	page, err := h.readPage(index, from, limit)
	if err != nil {
		return err
	}
	if len(page.Records) == 1 && page.Records[0].Size() > httpPageBytes {
		size := int64(page.Records[0].Size())
		if !pages.try(size) {
			return busy
		}
		defer pages.release(size)
	}
	respond(page)
	return nil
}

// readPage registers a subscription while it reads, which resolves the start and keeps a mirror fed.
func (h *httpSession) readPage(index uint32, from wire.Start, limit int) (*httpapi.Page, error) {
	r, err := h.register(index, from, nil)
	if err != nil {
		return nil, err
	}
	defer r.cancel()
	shard, page := r.sub.Shard(), &httpapi.Page{Next: r.sub.StartOffset(), End: r.sub.LiveOffset()}
	if page.Next >= page.End {
		return page, nil
	}
	ctx, cancel := context.WithTimeout(h.conn.ctx, h.conn.srv.cfg.PrepareWait)
	defer cancel()
	// A new mirror is still receiving the newest records.
	if poll(ctx, func() bool { return shard.Mark() >= min(page.End, page.Next+uint64(limit)) }) {
		page.Records, page.Next, err = shard.Read(ctx, stream.ReadOptions{From: page.Next, End: page.End, MaxRecords: limit, MaxBytes: httpPageBytes})
	}
	if len(page.Records) == 0 && ctx.Err() != nil {
		return nil, unservedShard(&stream.Elsewhere{})
	}
	return page, err
}
