package transfer

import (
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
)

// copyRecords copies pages until one reaches the end of the owner's log.
func (c *copier) copyRecords(ctx context.Context) error {
	r := &recordRound{copier: c}
	defer r.releasePage()
	return logpage.Copy(ctx, r)
}

// recordRound is the logpage.Copier of one round of a move.
type recordRound struct {
	*copier

	backlog backlogTrend

	// These fields describe the last page.
	from, ownerOldest, ownerEnd uint64
	pageMemory                  int64
	appendedBefore              int64
	exempt                      bool // whether the throttle ignores the page
}

func (c *recordRound) Fetch(ctx context.Context) (logpage.Fetched, error) {
	if err := c.pace(ctx); err != nil {
		return logpage.Fetched{}, err
	}
	c.from, c.appendedBefore = c.dst.Log().Next(), c.dst.Log().Stats().AppendedBytes
	c.exempt = c.src.noStatus && c.from >= c.initialEnd
	c.pageMemory = min(max(c.throttle.pageBytes(), c.credit), maxPageBytes)
	if c.exempt || c.phase != phaseBulk {
		c.pageMemory = maxPageBytes
	}
	c.Env.Memory.Charge(memory.Replication, c.pageMemory)
	page, err := c.src.read(ctx, c.from, int(c.pageMemory))
	c.ownerOldest, c.ownerEnd = page.Oldest, page.Next
	return logpage.Fetched{From: max(c.from, page.Oldest), Skip: page.Oldest > c.from, Records: page.Records, Marks: page.Compaction}, err
}

func (c *recordRound) releasePage() {
	c.Env.Memory.Release(memory.Replication, c.pageMemory)
	c.pageMemory = 0
}

// SkipTo discards the copied records, and with them the stored producer state. Only the bulk phase is followed by a
// checkpoint that stores that state again, so in a later phase the attempt fails.
func (c *recordRound) SkipTo(offset uint64) error {
	if c.phase != phaseBulk {
		return fmt.Errorf("the owner removed the records before offset %d while the copy was finishing", offset)
	}
	c.needProducers, c.producersAt = true, 0
	return c.dst.Reset(offset)
}

func (c *recordRound) Accept(p logpage.Fetched) (restart bool, _ error) {
	return c.dst.Accept(p.Records, p.Marks)
}

func (c *recordRound) Restart(p logpage.Fetched) error {
	c.Env.Log.Info("restarting the copy of a shard, because it missed tombstones that have been removed", "from", c.src.move.From, "offset", p.From)
	return c.SkipTo(c.ownerOldest)
}

func (c *recordRound) Append(p logpage.Fetched) error {
	if point := p.Marks.Point; point > max(p.From, c.producersAt) {
		if c.phase != phaseBulk {
			return fmt.Errorf("the owner compacted its log up to offset %d while the copy was finishing", point)
		}
		c.strippedBelow, c.needProducers = point, true
	}
	return c.dst.Append(p.Records, c.ownerOldest)
}

// Done charges the page to the throttle. It fails if the publishers outrun the copy.
func (c *recordRound) Done() (bool, error) {
	c.releasePage()
	next, n := c.dst.Log().Next(), c.dst.Log().Stats().AppendedBytes-c.appendedBefore
	if c.exempt {
		c.credit += n
	}
	c.charge(n)
	c.logBytes = max(c.logBytes-n, 0)
	if c.src.noStatus {
		c.logBytes = estimateBytes(c.from, next, c.ownerEnd, n)
	}
	switch {
	case next >= c.ownerEnd:
		return true, nil
	case next <= c.from: // the copy has restarted
		c.backlog = backlogTrend{}
	case c.backlog.stuck(time.Now(), c.throttledAt, c.ownerEnd-next):
		return false, fmt.Errorf("%w: the copy is %d offsets behind and has not gained for %v; %s", cluster.ErrOutrun, c.ownerEnd-next, backlogWindow, outrunRemedy)
	}
	return false, nil
}

// estimateBytes extrapolates the size of the offsets [next, end) from a page of n bytes with the offsets [from, next).
func estimateBytes(from, next, end uint64, n int64) int64 {
	if next <= from || end <= next || seglog.MayHaveGap(next, end) {
		return 0
	}
	return int64(float64(n) / float64(next-from) * float64(end-next))
}
