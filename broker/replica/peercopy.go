package replica

import (
	"context"
	"net"
	"time"

	"felix.dev/felix/internal/format/logpage"
)

// peerCopy is the logpage.Copier of a backfill over one connection.
type peerCopy struct {
	*backfill

	node     string
	conn     net.Conn
	loggedAt time.Time

	// These fields describe the last page.
	peerEnd      uint64
	newestMicros int64
}

// startsOver reports whether the next page replaces the records fetched so far.
func (c *peerCopy) startsOver() bool { return c.rebuild && c.staged == nil || c.next() < c.oldest }

func (c *peerCopy) Fetch(ctx context.Context) (none logpage.Fetched, _ error) {
	for !c.s.dropped.Load() {
		at := c.next()
		if c.startsOver() {
			at = c.oldest
		}
		p, err := c.requestPage(ctx, c.conn, at)
		switch {
		case err != nil:
			return none, err
		case p.status == statusNoShard && c.applied != 0 && p.next >= c.applied:
			return logpage.Fetched{From: c.upTo, Skip: true}, nil // a later Raft entry drops the shard, so its records are not needed
		case p.next < c.upTo: // the peer lacks the records too
			return none, errNoRecords
		case p.status == statusTooOld && p.oldest > at:
			c.oldest = p.oldest // the reset waits for a response with records or the shard's newest time
			continue
		case p.status != statusOK:
			return none, errNoRecords
		}
		c.newestMicros = p.cutPlaceholder(at)
		if len(p.records) == 0 && at < c.upTo {
			return none, errNoRecords
		}
		c.peerEnd = p.next
		return logpage.Fetched{From: at, Records: p.records, Marks: p.marks}, nil
	}
	return none, ErrNoShard
}

func (c *peerCopy) SkipTo(offset uint64) error { return c.reset(offset) }

func (c *peerCopy) Accept(p logpage.Fetched) (restart bool, _ error) {
	if c.startsOver() {
		if err := c.reset(p.From); err != nil {
			return false, err
		}
	}
	if err := c.s.inheritNewestTime(c.newestMicros); err != nil {
		return false, err
	}
	stored := &page{records: p.Records, marks: p.Marks}
	if c.staged != nil {
		return c.staged.accept(stored), nil
	}
	return c.s.acceptCopy(stored)
}

func (c *peerCopy) Restart(p logpage.Fetched) error {
	c.s.g.cfg.Log.Info("fetching a shard from its start, because this replica missed tombstones that have been removed",
		"shard", c.s.key, "offset", c.next(), "purged", p.Marks.Purged)
	return c.stage(c.oldest)
}

func (c *peerCopy) Append(p logpage.Fetched) error {
	// Also fetch the successors of removed records. If the peer lacks some, they arrive through the Raft log.
	c.upTo = max(c.upTo, min(p.Marks.Point, c.peerEnd))
	return c.append(p.Records, p.Marks)
}

func (c *peerCopy) Done() (bool, error) {
	log, done := c.s.g.cfg.Log, c.done()
	if done && c.bytes > 0 {
		log.Info("fetched missing records", "shard", c.s.key, "from", c.node, "bytes", c.bytes, "offset", c.next())
	} else if !done && time.Since(c.loggedAt) >= fetchLogInterval {
		c.loggedAt = time.Now()
		log.Info("fetching missing records", "shard", c.s.key, "from", c.node, "bytes", c.bytes, "offset", c.next(), "of", c.upTo)
	}
	return done, nil
}
