package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
)

const (
	// fetchTimeout limits a dial, the fetch of one page, or a stall in a state transfer. The fetch then fails.
	fetchTimeout = 30 * time.Second
	// fetchLogInterval is the interval between progress log messages.
	fetchLogInterval = 5 * time.Second
)

// errNoRecords means that a peer cannot supply the requested records.
var errNoRecords = fmt.Errorf("replica: fetch: %w", logpage.ErrNoRecords)

// backfill fetches the records that a shard's log lacks, one page at a time. Committed records are identical
// on every broker, apart from compaction, so any peer can supply them. The caller must hold the shard's mu.
type backfill struct {
	s       *shard
	upTo    uint64 // the offset that the log must reach
	oldest  uint64 // records below this offset are not needed
	rebuild bool   // whether the log is corrupt and must be replaced
	inPlace bool   // whether a corrupt log is emptied first, because a second copy does not fit
	sender  string // see Group.sources
	// applied is a Raft index at which the shard is known to exist. A peer that has applied that index and lacks the
	// shard has since dropped the shard. A peer that is further behind may not have opened the shard yet. If the field
	// is 0, run uses this broker's current index.
	applied uint64

	staged    *stagedCopy // receives the records instead of the log, if the log is outdated or corrupt
	stagedEnd uint64      // the highest offset that any staged copy has reached

	bytes      int64
	resetCount int
	buf        []byte
}

// run tries each peer in turn until the log is complete. If run fails, the records appended to the log are retained.
func (f *backfill) run(ctx context.Context) error {
	if f.applied == 0 {
		f.applied = f.s.g.begunIndex.Load()
	}
	if err := f.prepare(); err != nil {
		return err
	}
	deleted := f.s.streamDeleted()
	if f.done() && (deleted || !f.mayLackNewestTime()) {
		return nil
	}
	defer f.s.PauseCleaning()()
	defer f.unstage()
	// A restarted leader's snapshot can list a shard whose files every replica has removed. The leader cannot commit the
	// drop again before a follower has installed that snapshot, so waiting for the records could stop the group.
	if deleted {
		return f.reset(f.upTo)
	}
	return f.tryPeers(ctx, f.s.g.sources(f.sender))
}

func (f *backfill) tryPeers(ctx context.Context, nodes []string) error {
	var failures sourcesError
	confirmed := 0
	for _, node := range nodes {
		err := f.completeFrom(ctx, node)
		if err == nil {
			f.s.g.preferSource(node)
			return nil
		}
		failures.add(fmt.Errorf("from %s: %w", node, err))
		if ctx.Err() != nil || f.s.dropped.Load() {
			break
		}
		if f.rebuild && !f.inPlace && errors.Is(err, errNoSpaceForCopy) { // the peer has offered the records
			// Waiting for space could stall the whole group, so rely on the peers' copies.
			confirmed++
			if confirmed == min(minSourcesInPlace, len(nodes)) && f.canFetchAll(ctx, nodes) {
				f.inPlace = true
				return f.tryPeers(ctx, nodes)
			}
		}
	}
	err := failures.or(errNoRecords)
	if confirmed > 0 {
		err = fmt.Errorf("%w, and too few replicas can supply the records: %w", errNoSpaceForCopy, err)
	}
	// An install can leave the log shorter than it was, and an emptied log is incomplete instead of corrupt.
	if f.resetCount > 0 && (f.s.repairCause() == nil || f.inPlace && !f.rebuild) {
		f.s.checkLog()
	}
	return err
}

// prepare reopens a failed log, and sets f.rebuild if the log is corrupt.
func (f *backfill) prepare() error {
	err := f.s.log.Err()
	if errors.Is(err, seglog.ErrPoisoned) || errors.Is(err, seglog.ErrClosed) {
		if err := f.s.withNewLogVersion(f.s.log.reopen); err != nil {
			return err
		}
		err = f.s.log.Err()
	}
	f.rebuild = f.rebuild || isCorruption(err)
	if f.rebuild {
		f.upTo = max(f.upTo, f.s.log.Next())
	}
	return f.adopt()
}

func (f *backfill) adopt() error {
	replaced, err := f.s.adoptStagedCopy()
	f.rebuild = f.rebuild && !replaced
	return err
}

// next returns the offset that follows the fetched records.
func (f *backfill) next() uint64 {
	if f.staged != nil {
		return f.staged.next
	}
	return f.s.log.Next()
}

func (f *backfill) done() bool {
	return f.next() >= f.upTo && (f.staged != nil || !f.rebuild && f.s.log.Err() == nil)
}

// completeFrom completes the log from one peer. It reconnects while a staged copy advances, because a failed run
// discards that copy.
func (f *backfill) completeFrom(ctx context.Context, node string) error {
	for {
		before := f.stagedEnd
		err := f.withConn(ctx, node, func(c net.Conn) error { return f.fetchFrom(ctx, node, c) })
		if f.staged == nil || err != nil && f.stagedEnd == before {
			return err
		}
		if err == nil {
			break
		}
	}
	err := f.staged.commit()
	f.unstage()
	if err != nil {
		return err
	}
	return f.adopt()
}

// stage starts the fetch again at base, into a staged copy.
func (f *backfill) stage(base uint64) error {
	f.unstage()
	c, err := f.s.newStagedCopy()
	if err == nil && f.rebuild && base <= f.s.Oldest() { // the copy will be as large as the log
		err = c.checkSpace(f.s, f.s.log.Stats().Bytes)
	}
	if err == nil {
		err = c.create(base)
	}
	if err != nil {
		return err
	}
	f.resetCount++
	f.staged = c
	if !f.rebuild {
		f.upTo = max(f.upTo, f.s.log.Next()+1)
	}
	return nil
}

func (f *backfill) unstage() {
	if f.staged != nil {
		f.staged.discard()
		f.staged = nil
	}
}

func (f *backfill) withConn(ctx context.Context, node string, use func(net.Conn) error) error {
	dial, cancel := context.WithTimeout(ctx, fetchTimeout)
	c, err := f.s.g.cfg.Dial(dial, node)
	cancel()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // a close error is irrelevant, because no request is in flight
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	return use(c)
}

func (f *backfill) fetchFrom(ctx context.Context, node string, c net.Conn) error {
	return logpage.Copy(ctx, &peerCopy{backfill: f, node: node, conn: c, loggedAt: time.Now()})
}

func (f *backfill) requestPage(ctx context.Context, c net.Conn, from uint64) (p page, err error) {
	q := fetchRequest{group: f.s.g.cfg.Group, key: f.s.key, from: from, maxBytes: uint32(f.s.g.cfg.FetchBytes)}
	p, f.buf, err = fetchRoundTrip(ctx, c, q, f.buf)
	return p, err
}

// reset restarts the fetch at base. It empties the log, unless the log still has needed records. Call reset only after a
// peer has confirmed that it has the records from base onwards, or that the shard is dropped.
func (f *backfill) reset(base uint64) error {
	end := f.s.log.Next()
	if f.s.log.Err() != nil { // intact records can follow the corruption
		end = f.upTo
	}
	if base < end && (f.staged != nil || f.rebuild && !f.inPlace && f.s.g.cfg.StateDir != nil) {
		return f.stage(base)
	}
	f.unstage()
	if err := f.s.resetLog(base); err != nil {
		return fmt.Errorf("reset the log to offset %d: %w", base, err)
	}
	f.resetCount++
	f.rebuild, f.oldest = false, max(f.oldest, base)
	return nil
}

// append appends records to the log or the staged copy.
func (f *backfill) append(records []seglog.Record, marks seglog.CompactionMarks) (err error) {
	if len(records) == 0 {
		return nil
	}
	n := 0
	for _, r := range records {
		n += len(r.Frame)
	}
	f.bytes += int64(n)
	f.s.g.cfg.Metrics.Fetched(n)
	f.s.g.fetched.Add(int64(n))
	if f.staged == nil {
		return f.s.log.Append(records)
	}
	if err = f.staged.checkSpace(f.s, int64(n)); err == nil {
		err = f.staged.append(records, marks)
	}
	if err != nil {
		f.unstage()
		return fmt.Errorf("store a second copy of the log: %w", err)
	}
	f.stagedEnd = max(f.stagedEnd, f.staged.next)
	return nil
}

// Fetched returns the bytes that the group has fetched from other brokers since it was opened.
func (g *Group) Fetched() int64 { return g.fetched.Load() }
