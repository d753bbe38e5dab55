package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
)

const (
	groupInterval = 5 * time.Second
	// stallTime is how long a round waits without progress. A source that was rolled back may never reach its cut again.
	stallTime = 2 * requestTimeout
)

// positionCopy copies the positions and settings of native and Kafka groups, in rounds. A round reads a page of each
// shard's groups, then reads a cut, and stores the pages once the standbys have reached that cut. A group therefore
// never passes a record whose result is missing in the target. The cut is fixed, so a steady lag only delays a round.
type positionCopy struct {
	*runner

	maxBytes int64
	next     int // index of the shard that the next round reads first
}

// heldPage is a page of a shard's groups that the standby may not store yet.
type heldPage struct {
	shard *shardFollower
	data  []byte
}

// cutError is a failure to read the end of a source stream.
type cutError struct {
	name admin.Name
	err  error
}

func (e cutError) Error() string { return e.err.Error() }

func (c *positionCopy) run(ctx context.Context) {
	for pause := time.Second; sleep.For(ctx, sleep.Jitter(pause)) == nil; {
		if pause = time.Second; c.round(ctx) {
			pause = groupInterval
		}
	}
}

// round reports whether it has copied the groups of all shards.
func (c *positionCopy) round(ctx context.Context) (complete bool) {
	v := c.view.Load()
	if _, ok := v.newCut(v.names); !ok || v.source.err != nil {
		c.cutRead.note(nil) // the listings show the cause
		return false
	}
	pages, complete := c.readPages(ctx, v.shards())
	if len(pages) == 0 {
		c.cutRead.note(nil)
		return complete
	}
	ends, ok := c.readCut(ctx)
	return ok && c.awaitCut(ctx, ends) && c.storePages(ctx, pages) && complete
}

// readPages reads the shards whose groups have changed, until it has maxBytes. The next round continues there.
func (c *positionCopy) readPages(ctx context.Context, shards []*shardFollower) (pages []heldPage, complete bool) {
	var size atomic.Int64
	var failed atomic.Bool
	var g errgroup.Group
	g.SetLimit(maxChores)
	read, n := make([]heldPage, len(shards)), 0
	for ; n < len(shards) && size.Load() < c.maxBytes; n++ {
		p := &read[n]
		if p.shard = shards[(c.next+n)%len(shards)]; !p.shard.matchesSource() {
			failed.Store(true)
			continue
		}
		g.Go(func() (err error) {
			if p.data, err = p.shard.readGroups(ctx); len(p.data) == 0 {
				p.shard.groups.note(err)
			}
			size.Add(int64(cap(p.data)))
			return err
		})
	}
	err := g.Wait()
	c.next = (c.next + n) % max(len(shards), 1)
	for _, p := range read {
		if len(p.data) > 0 {
			pages = append(pages, p)
		}
	}
	return pages, err == nil && !failed.Load() && n == len(shards)
}

// readCut lists the source again, because results can be in a stream or shard that was added a moment ago.
func (c *positionCopy) readCut(ctx context.Context) (cut, bool) {
	began, v := time.Now(), c.view.Load()
	for ; !v.source.at.After(began); v = c.view.Load() {
		if time.Since(began) > stallTime || sleep.UntilWoken(ctx, listInterval, c.listed) != nil {
			return nil, false
		}
	}
	ends, ok := v.newCut(v.names)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxChores)
	for _, end := range ends {
		for i := range end.offsets {
			g.Go(func() (err error) {
				if end.offsets[i], err = c.readEnd(ctx, end.src, i); err != nil {
					return cutError{end.src.Spec.Name, fmt.Errorf("shard %d: read the end of the source: %w", i, err)}
				}
				return nil
			})
		}
	}
	err := g.Wait()
	c.cutRead.note(err)
	return ends, ok && err == nil
}

// readEnd returns a shard's offset in a cut. A listing can have the offsets of a deposed leader, but a broker confirms
// its leadership before it responds to a read beyond its end.
func (c *positionCopy) readEnd(ctx context.Context, src *admin.Stream, shard int) (end uint64, err error) {
	err = withSlot(ctx, c.limits.chores, func(ctx context.Context) error {
		ref := sourceRef(src, shard)
		ref.MaxBytes = minPageBytes
		page, err := c.Source.ReadLog(ctx, ref, math.MaxInt64)
		if err == nil && page.Shards > src.Spec.Shards {
			return errLayout
		}
		if page.OldestOffset < page.NextOffset {
			end = page.NextOffset
		}
		return err
	})
	return end, err
}

// awaitCut reports whether the standbys have reached a cut.
func (c *positionCopy) awaitCut(ctx context.Context, ends cut) bool {
	least, progressed := uint64(math.MaxUint64), time.Now()
	for {
		missing, ok := c.view.Load().missing(ends)
		if !ok || missing == 0 {
			return ok
		}
		if missing < least {
			least, progressed = missing, time.Now()
		}
		if time.Since(progressed) > stallTime || sleep.UntilWoken(ctx, listInterval, c.listed) != nil {
			return false
		}
	}
}

// storePages reports whether the standbys have stored all pages, and need no others.
func (c *positionCopy) storePages(ctx context.Context, pages []heldPage) bool {
	var more atomic.Bool
	var g errgroup.Group
	g.SetLimit(maxChores)
	for _, p := range pages {
		g.Go(func() error {
			cursor, err := p.shard.storeGroups(ctx, p.data)
			if p.shard.groups.note(err); len(cursor) > 0 {
				more.Store(true)
			}
			return err
		})
	}
	return g.Wait() == nil && !more.Load()
}

// failingCut returns the stream whose end could not be read for graceTime.
func (r *runner) failingCut() (cutError, bool) {
	return errors.AsType[cutError](r.cutRead.lasting())
}

// readGroups returns the page of groups that the standby needs next. It is empty if the standby is up to date or the
// source is demoted.
func (c *shardCopy) readGroups(ctx context.Context) (page []byte, _ error) {
	cursor, err := c.storeGroups(ctx, nil)
	if err != nil {
		return nil, err
	}
	err = withSlot(ctx, c.limits.chores, func(ctx context.Context) (err error) {
		page, err = c.Source.ReadStandbyState(ctx, c.src, cursor)
		return err
	})
	return page, wrap("read the source's consumer groups", err)
}

// storeGroups stores a page unless it is empty or outdated. It returns the cursor of the next page, or nil after the last.
func (c *shardCopy) storeGroups(ctx context.Context, page []byte) (cursor []byte, err error) {
	err = withSlot(ctx, c.limits.chores, func(ctx context.Context) error {
		progress, err := c.Target.ImportStandbyState(ctx, c.dst, admin.ScopePositions, page)
		cursor = progress.Cursor
		return err
	})
	return cursor, wrap("copy consumer groups", err)
}
