package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"felix.dev/felix/broker/seglog"
)

// ownedGroup is the group id in a fetch request for an unreplicated shard.
const ownedGroup = 0

// Page is a sequence of committed records, with the range of offsets that the serving broker stores.
type Page struct {
	Oldest, Next uint64
	// Records is empty if the requested offset is outside [Oldest, Next).
	Records []seglog.Record
	// Compaction describes Records. Pass it to seglog.Log.AcceptCopy before appending them.
	Compaction seglog.CompactionMarks
}

// ServeOwned makes f also serve the records of unreplicated shards, using the read function. Call it before Serve.
func (f *Fetches) ServeOwned(read func(key ShardKey, from uint64, maxBytes int) (Page, error)) {
	f.readOwnedPage = read
}

func (f *Fetches) readOwned(q *fetchRequest) *page {
	p, err := f.readOwnedPage(q.key, q.from, int(q.maxBytes))
	switch {
	case errors.Is(err, ErrNoShard):
		return &page{status: statusNoShard}
	case err != nil:
		return &page{status: statusUnreadable}
	}
	return &page{status: statusOK, oldest: p.Oldest, next: p.Next, records: p.Records, marks: p.Compaction}
}

// FetchOwned reads a page of an unreplicated shard over a connection of peer.KindFetch. It
// returns errors.ErrUnsupported if the other broker serves only replicated shards.
func FetchOwned(ctx context.Context, c net.Conn, key ShardKey, from uint64, maxBytes int) (Page, error) {
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	p, _, err := fetchRoundTrip(ctx, c, fetchRequest{group: ownedGroup, key: key, from: from, maxBytes: uint32(maxBytes)}, nil)
	switch {
	case err != nil:
		return Page{}, err
	case p.status == statusNoGroup:
		return Page{}, errors.ErrUnsupported
	case p.status == statusNoShard:
		return Page{}, errNoRecords
	case p.status != statusOK:
		return Page{}, fmt.Errorf("replica: fetch: the peer cannot read offset %d; see its log", from)
	}
	return Page{Oldest: p.oldest, Next: p.next, Records: p.records, Compaction: p.marks}, nil
}

// fetchRoundTrip sends a fetch request and reads the response, using buf as readPage does.
func fetchRoundTrip(ctx context.Context, c net.Conn, q fetchRequest, buf []byte) (page, []byte, error) {
	b, err := q.append(nil)
	if err != nil {
		return page{}, buf, err
	}
	if err := c.SetDeadline(time.Now().Add(fetchTimeout)); err != nil || ctx.Err() != nil {
		return page{}, buf, errors.Join(err, context.Cause(ctx))
	}
	if _, err := c.Write(b); err != nil {
		return page{}, buf, err
	}
	return readPage(c, buf)
}
