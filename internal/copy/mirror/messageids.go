package mirror

import (
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	// idRetryInterval is how long a shard copies only records after a broker has rejected the copy of its message IDs.
	idRetryInterval = 30 * time.Second
	// reasonMemoryFull is the reason of a request that a broker's memory budget does not admit.
	reasonMemoryFull = "memory_full"
)

// idCopy is the progress of a shard's message IDs. Only the goroutine that imports pages uses it, except for failure.
type idCopy struct {
	next    shardstate.IDRange // From is valid if known is set
	known   bool
	retryAt time.Time
	failure outcome
}

// copyIDs copies the message IDs up to the end of a page, ahead of its records, so that a forced promotion at any moment
// finds them. It makes no request for a shard without IDs. Until the standby has compared its log with the source's, it
// copies only the page's own IDs, because the source may have diverged.
//
// It fails while either shard is unavailable, so that the records wait. Records matter more than their IDs, so it skips
// the IDs after a lasting refusal: a broker is too old, or the standby has no memory for them.
func (c *shardCopy) copyIDs(ctx context.Context, p *page, compared bool) error {
	if !p.HasMessageIDs {
		c.ids.failure.note(nil)
		return nil
	}
	if time.Now().Before(c.ids.retryAt) || !compared && p.end == p.start {
		return nil
	}
	var err error
	if !c.ids.known {
		err = c.storeIDs(ctx, nil)
	}
	if from := c.ids.next.From; !compared && from < p.start {
		c.ids.next.From = p.start
		defer func() { c.ids.next.From = from }()
	}
	for err == nil && c.ids.known && c.ids.next.From < p.end {
		var ids []byte // the slots of the pages limit how many of these are in memory
		switch ids, err = c.readIDs(ctx, p.end); {
		case err != nil:
		case len(ids) == 0:
			c.ids.next.From = p.end
		default:
			if err = c.storeIDs(ctx, ids); err == nil {
				p.idsEnd = c.ids.next.From
			}
		}
	}
	isOutage := adminretry.IsTransient(err) && !hasReason(err, reasonMemoryFull)
	switch {
	case ctx.Err() != nil, isOutage:
		return wrap("copy message IDs", err)
	case hasCode(err, admin.CodeInvalidRequest): // a release before 0.6.0
		c.ids.retryAt, err = time.Now().Add(idRetryInterval), nil
	}
	c.ids.failure.note(wrap("copy message IDs", err))
	return nil
}

func (c *shardCopy) readIDs(ctx context.Context, end uint64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.Source.ReadStandbyState(ctx, c.src, shardstate.IDRange{From: c.ids.next.From, To: end}.Encode())
}

func (c *shardCopy) storeIDs(ctx context.Context, ids []byte) error {
	return withSlot(ctx, c.limits.imports, func(ctx context.Context) error {
		progress, err := c.Target.ImportStandbyState(ctx, c.dst, admin.ScopeMessageIDs, ids)
		if err == nil {
			c.ids.next, c.ids.known = shardstate.ParseIDRange(progress.Cursor)
		}
		return err
	})
}
