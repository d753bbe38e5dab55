package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"felix.dev/felix/broker/seglog"
)

const (
	// fetchTimeout limits a dial, the fetch of one page, or a stall in a state transfer. The fetch then fails.
	fetchTimeout = 30 * time.Second
	// fetchLogInterval is the interval between progress log messages.
	fetchLogInterval = 5 * time.Second
)

// errNoRecords means that a peer cannot supply the requested records.
var errNoRecords = errors.New("replica: fetch: the peer does not have the records")

// backfill fetches the records that a shard's log lacks, one page at a time. Committed records are identical
// on every broker, apart from compaction, so any peer can supply them. The caller must hold the shard's mu.
type backfill struct {
	s       *shard
	upTo    uint64 // the offset that the log must reach
	oldest  uint64 // records below this offset are not needed
	rebuild bool   // whether the log is corrupt or outdated and must be replaced
	sender  string // see Group.sources
	// applied is a Raft index at which the shard is known to exist. A peer that has applied that index and lacks the
	// shard has since dropped the shard. A peer that is further behind may not have opened the shard yet. If the field
	// is 0, run uses this broker's current index.
	applied uint64

	bytes      int64
	resetCount int
	buf        []byte
}

// run tries each peer in turn until the log is complete. If run fails, the records fetched so far are retained.
func (f *backfill) run(ctx context.Context) error {
	if f.applied == 0 {
		f.applied = f.s.g.begunIndex.Load()
	}
	if err := f.prepare(); err != nil {
		return err
	}
	if !f.rebuild && f.done() {
		return nil
	}
	defer f.s.PauseCleaning()()
	err := errNoRecords
	for _, node := range f.s.g.sources(f.sender) {
		if err = f.fetchFrom(ctx, node); err == nil {
			f.s.g.preferSource(node)
			return nil
		}
		err = fmt.Errorf("from %s: %w", node, err)
		if ctx.Err() != nil || f.s.dropped.Load() {
			break
		}
	}
	if f.resetCount > 0 && f.s.repairCause() == nil { // an install can leave the log shorter than it was
		f.s.checkLog()
	}
	return err
}

// prepare reopens a failed log, and sets f.rebuild if the log is corrupt.
func (f *backfill) prepare() error {
	err := f.s.log.Err()
	if errors.Is(err, seglog.ErrPoisoned) || errors.Is(err, seglog.ErrClosed) {
		if err := f.s.withNewEpoch(f.s.log.reopen); err != nil {
			return err
		}
		err = f.s.log.Err()
	}
	if _, damaged := errors.AsType[*seglog.CorruptionError](err); damaged {
		f.rebuild = true
	}
	return nil
}

func (f *backfill) done() bool { return f.s.log.Next() >= f.upTo && f.s.log.Err() == nil }

func (f *backfill) fetchFrom(ctx context.Context, node string) error {
	g := f.s.g
	dial, cancel := context.WithTimeout(ctx, fetchTimeout)
	c, err := g.cfg.Dial(dial, node)
	cancel()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // a close error is irrelevant, because no request is in flight
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	lastLogged := time.Now()
	for !f.s.dropped.Load() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		before, resets := f.s.log.Next(), f.resetCount
		if err := f.fetchPage(ctx, c); err != nil {
			return err
		}
		if f.s.log.Next() == before && f.resetCount == resets && !f.done() {
			return errNoRecords
		}
		if f.done() {
			if f.bytes > 0 {
				g.cfg.Log.Info("fetched missing records", "shard", f.s.key, "from", node, "bytes", f.bytes, "offset", f.s.log.Next())
			}
			return nil
		}
		if time.Since(lastLogged) >= fetchLogInterval {
			lastLogged = time.Now()
			g.cfg.Log.Info("fetching missing records", "shard", f.s.key, "from", node, "bytes", f.bytes, "offset", f.s.log.Next(), "of", f.upTo)
		}
	}
	return ErrNoShard
}

func (f *backfill) fetchPage(ctx context.Context, c net.Conn) error {
	log := f.s.log
	at := max(log.Next(), f.oldest)
	if f.rebuild {
		at = f.oldest
	}
	q := fetchRequest{group: f.s.g.cfg.Group, key: f.s.key, from: at, maxBytes: uint32(f.s.g.cfg.FetchBytes)}
	p, buf, err := fetchRoundTrip(ctx, c, q, f.buf)
	if f.buf = buf; err != nil {
		return err
	}
	switch p.status {
	case statusNoShard:
		if f.applied == 0 || p.next < f.applied {
			return errNoRecords
		}
		return f.reset(f.upTo) // a later Raft entry drops the shard, so its records are not needed
	case statusTooOld:
		if p.oldest <= at || p.next < f.upTo {
			return errNoRecords
		}
		return f.reset(p.oldest)
	case statusOK:
	default:
		return errNoRecords
	}
	if p.next < f.upTo || len(p.records) == 0 && at < f.upTo {
		return errNoRecords // the peer lacks the records too
	}
	if end, inside := seglog.GapEnd(p.records, at); inside {
		// Earlier releases can report an oldest offset inside a gap record, so restart after the gap.
		return f.reset(end)
	}
	if f.rebuild || log.Next() < f.oldest {
		if err := f.reset(at); err != nil {
			return err
		}
	}
	switch restart, err := f.s.acceptCopy(&p); {
	case err != nil:
		return err
	case restart:
		f.s.g.cfg.Log.Info("fetching a shard from its start, because this replica missed tombstones that have been removed",
			"shard", f.s.key, "offset", log.Next(), "purged", p.marks.Purged)
		f.rebuild = true
		return f.fetchPage(ctx, c) // recurses once, because an empty log accepts any page
	}
	// Also fetch the successors of removed records. If the peer lacks some, they arrive through the Raft log.
	f.upTo = max(f.upTo, min(p.marks.Point, p.next))
	return f.append(p.records)
}

// reset empties the log and restarts it at base. Call reset only after a peer has confirmed that it has the records
// from base onwards, or that the shard is dropped.
func (f *backfill) reset(base uint64) error {
	log := f.s.log
	if err := f.s.withNewEpoch(func() error {
		err := log.Reset(base)
		if _, damaged := errors.AsType[*seglog.CorruptionError](err); damaged { // a corrupt log cannot be reset, so delete its files
			if err = log.reopenAfter(f.s.removeFiles); err == nil {
				err = log.Reset(base)
			}
		}
		return err
	}); err != nil {
		return fmt.Errorf("reset the log to offset %d: %w", base, err)
	}
	f.resetCount++
	f.rebuild, f.oldest = false, max(f.oldest, base)
	return nil
}

// append appends the given records, skipping any that the log already contains.
func (f *backfill) append(records []seglog.Record) error {
	records, err := seglog.RecordsFrom(records, f.s.log.Next())
	if err != nil {
		return fmt.Errorf("%w: %w", errFetchProtocol, err)
	}
	if len(records) == 0 {
		return nil
	}
	n := 0
	for _, r := range records {
		n += len(r.Frame)
	}
	f.bytes += int64(n)
	f.s.g.cfg.Metrics.Fetched(n)
	return f.s.log.Append(records)
}
