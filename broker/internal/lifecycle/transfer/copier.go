package transfer

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// statusInterval is the interval at which a copy asks the owner for the shard's size.
	statusInterval = time.Second
	// The owner is fenced after a final round that copied at most smallRoundBytes, or after maxFinalRounds.
	smallRoundBytes = 256 << 10
	maxFinalRounds  = 5
)

var errDiskFull = fmt.Errorf("%w: %w", cluster.ErrNoSpace, datadir.ErrFull)

// phase selects how a copier paces itself.
type phase int

const (
	phaseBulk     phase = iota // throttled
	phaseFinal                 // not throttled, because each wait would leave more to copy in the handover
	phaseHandover              // the owner is fenced, so the copier does nothing that can be avoided
)

// copier is one attempt to copy a shard.
type copier struct {
	*Service

	key   route.Key
	src   *source
	dst   *local.Copy
	phase phase

	copied      int64     // bytes read in this attempt
	notBefore   time.Time // when the throttle permits the next read
	throttledAt time.Time // when the copier last waited for the throttle
	// credit counts the bytes that publishers have added and the throttle therefore exempts. The backlog shrinks at the
	// configured rate however fast the publishers are.
	credit int64
	// initialEnd is the owner's end when the attempt began. If the owner reports no status, later records are exempt.
	initialEnd uint64

	statusAt      time.Time
	appended      int64 // statusResponse.Appended of the last status
	newestMicros  int64 // statusResponse.NewestMicros of the last status
	logBytes      int64 // bytes of records left to copy
	stateBytes    int64 // bytes of state left to copy
	stateMemory   int64 // memory that the state left to copy will use
	needProducers bool  // whether the next status must include the owner's producer state
	tracking      bool  // whether the state is installed and the owner records its changes

	// Compaction strips the producer fields below strippedBelow, so the owner's producer state must be at least that recent.
	producersAt, strippedBelow uint64

	handovers map[string]datadir.Extent // from the owner's receipt
}

// run copies the shard in rounds while the owner serves it, and then performs the handover.
func (c *copier) run(ctx context.Context) error {
	for _, step := range []func(context.Context) error{c.open, c.copyRecords, c.copyState, c.copyRound, c.finalRounds, c.handOver} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// open opens the local copy and discards it unless it is a prefix of the owner's log.
func (c *copier) open(ctx context.Context) error {
	// This call makes the owner update its catalog if necessary, so it comes first.
	if _, err := c.src.status(ctx, noRecords, false); err != nil {
		return err
	}
	handed, err := c.dst.HandedOver()
	if err == nil && handed != nil {
		err = c.confirmReplaceable(ctx, *handed)
	}
	if err != nil {
		return err
	}
	bounds, err := c.src.read(ctx, noRecords, 0)
	if err != nil {
		return err
	}
	if c.Env.Reserve.Full() {
		return errDiskFull
	}
	if err := c.dst.Open(bounds.Oldest); err != nil {
		return err
	}
	c.initialEnd, c.notBefore, c.needProducers = bounds.Next, c.throttle.charge(time.Now(), 0), true
	log := c.dst.Log()
	if log.Next() == log.Oldest() && log.Next() == bounds.Oldest {
		return nil
	}
	if same, err := c.endsLikeOwner(ctx); same || err != nil {
		return err
	}
	c.Env.Log.Info("restarting the copy of a shard, because the local copy is outdated", "from", c.src.move.From, "offset", log.Next())
	return c.dst.Reset(bounds.Oldest)
}

// endsLikeOwner reports whether the last local record matches the owner's record at that offset. It can differ if the
// owner lost unsynced records, or if this broker owned the shard and wrote records that were never acknowledged. A record
// that the owner has since compacted proves nothing, and counts as different.
func (c *copier) endsLikeOwner(ctx context.Context) (bool, error) {
	log := c.dst.Log()
	if log.Next() == log.Oldest() {
		return false, nil
	}
	have, _, err := log.StoredRecords(log.Next()-1, 1, nil)
	if err != nil {
		return false, err
	}
	page, err := c.src.read(ctx, log.Next()-1, 1)
	if err != nil || len(have) == 0 || len(page.Records) == 0 {
		return false, err
	}
	a := have[0]
	b, err := page.Records[0].PartAt(log.Next() - 1)
	return a.Kind == b.Kind && a.Base == b.Base && a.Count == b.Count && a.TimeMicros == b.TimeMicros && bytes.Equal(a.Frame, b.Frame), err
}

func (c *copier) copyRound(ctx context.Context) error {
	if err := c.copyRecords(ctx); err != nil {
		return err
	}
	return c.copyChanges(ctx)
}

// finalRounds makes the copy durable and cheap to open, and catches up with the writes made meanwhile.
func (c *copier) finalRounds(ctx context.Context) error {
	for c.needProducers { // the last page restarted the copy
		if err := c.copyRecords(ctx); err != nil {
			return err
		}
	}
	c.phase = phaseFinal
	if err := c.dst.Checkpoint(c.newestMicros); err != nil {
		return err
	}
	// Without a metadata leader the move can be neither finished nor cancelled, so the owner must not be fenced.
	barrier, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	if err := c.Cluster.Sync(barrier); err != nil {
		return err
	}
	for range maxFinalRounds {
		before := c.copied
		if err := c.copyRound(ctx); err != nil {
			return err
		}
		if err := c.dst.Log().Sync(); err != nil || c.copied-before <= smallRoundBytes {
			return err
		}
	}
	return nil
}

// handOver stops the owner's writes and completes the copy.
func (c *copier) handOver(ctx context.Context) error {
	c.phase = phaseHandover
	began := time.Now()
	end, err := c.src.fence(ctx)
	if err != nil {
		return err
	}
	// Read even if nothing seems to be missing. The read fails if the owner has restarted, and so may have lost
	// records that were already copied.
	if err := c.copyRound(ctx); err != nil {
		return err
	}
	if next := c.dst.Log().Next(); next != end {
		return fmt.Errorf("the copy ends at offset %d, but the owner's log ends at %d", next, end)
	}
	if c.strippedBelow > c.producersAt {
		return fmt.Errorf("the owner compacted its log up to offset %d, but sent no producer state from there", c.strippedBelow)
	}
	if !c.tracking {
		if err := c.installState(ctx, c.src.hasState); err != nil {
			return err
		}
	}
	if err := c.copyImportedProducers(ctx); err != nil {
		return err
	}
	if err := c.dst.Finish(c.handovers); err != nil {
		return err
	}
	c.Env.Metrics.Moves.Handover.Observe(time.Since(began).Seconds())
	c.logBytes, c.stateBytes = 0, 0
	c.reportProgress()
	return nil
}

// copyImportedProducers copies the producers of a mirrored shard again, because a promotion replaces them without a record.
func (c *copier) copyImportedProducers(ctx context.Context) error {
	if c.dst.State().Role().Epoch == 0 {
		return nil
	}
	c.needProducers = true
	if err := c.refreshStatus(ctx); err != nil {
		return err
	}
	return c.dst.Checkpoint(c.newestMicros)
}

// copyState copies the key-value state while the owner records its changes. If the owner cannot do that, the state is
// copied in the handover.
func (c *copier) copyState(ctx context.Context) error {
	if c.src.noStatus {
		return nil
	}
	// Wait in advance, because the snapshot is a single response.
	c.charge(c.stateBytes)
	if err := c.pace(ctx); err != nil {
		return err
	}
	begun, err := c.src.changes(ctx, true)
	if err != nil {
		return err
	}
	c.tracking, c.stateBytes, c.stateMemory = true, 0, 0
	return c.installState(ctx, begun.Revision > 0)
}

func (c *copier) installState(ctx context.Context, ownerHasState bool) error {
	if !ownerHasState {
		return c.dst.InstallState(nil)
	}
	state, err := c.src.readState(ctx, c.dst.ReserveState)
	if err != nil {
		return err
	}
	return c.dst.InstallState(state)
}

// copyChanges brings the installed state up to date. It clears tracking if that is impossible.
func (c *copier) copyChanges(ctx context.Context) error {
	began, before := time.Now(), c.copied
	for c.tracking {
		// Without new writes, the changes cannot be much larger than the state.
		if time.Since(began) > backlogWindow && c.copied-before > 2*c.dst.State().Size()+maxPageBytes {
			return fmt.Errorf("%w: changes of the shard's state were still pending after %v; %s", cluster.ErrOutrun, backlogWindow, outrunRemedy)
		}
		page, err := c.src.changes(ctx, false)
		if err != nil {
			return err
		}
		if err := c.dst.ApplyChanges(page.Changes, page.Revision); err != nil {
			return err
		}
		c.credit += int64(len(page.Changes))
		c.charge(int64(len(page.Changes)))
		if state := c.dst.State(); page.Lost || !page.More && (state.Revision() != page.Revision || state.Sum() != page.Sum) {
			c.Env.Log.Warn("cannot follow the changes of a moving shard's state; copying the whole state in the handover", "from", c.src.move.From)
			c.tracking = false
		}
		if !page.More {
			break
		}
	}
	return nil
}

// charge accounts for n copied bytes.
func (c *copier) charge(n int64) {
	exempt := min(n, c.credit)
	c.copied, c.credit = c.copied+n, c.credit-exempt
	if n > exempt {
		c.notBefore = c.throttle.charge(time.Now(), n-exempt)
	}
	c.Env.Metrics.Moves.Copied.Add(float64(n))
}

// pace waits for the throttle. Meanwhile it checks the free space and reports progress.
func (c *copier) pace(ctx context.Context) error {
	for c.phase != phaseHandover {
		if c.needProducers || time.Since(c.statusAt) >= statusInterval {
			if err := c.refreshStatus(ctx); err != nil {
				return err
			}
		}
		c.reportProgress()
		if err := c.checkSpace(); err != nil {
			return err
		}
		wait := time.Until(c.notBefore)
		if wait <= 0 || c.phase == phaseFinal {
			break
		}
		if err := sleep.For(ctx, min(wait, statusInterval)); err != nil {
			return err
		}
		c.throttledAt = time.Now()
		if wait > statusInterval {
			if err := c.src.keepAlive(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *copier) refreshStatus(ctx context.Context) error {
	st, err := c.src.status(ctx, c.dst.Log().Next(), c.needProducers)
	first := c.statusAt.IsZero()
	c.statusAt, c.needProducers = time.Now(), false
	if err != nil || c.src.noStatus {
		return err
	}
	if !first {
		c.credit += max(st.Appended-c.appended, 0)
	}
	c.appended, c.logBytes, c.newestMicros = st.Appended, st.LogBytes, st.NewestMicros
	if !c.tracking {
		c.stateBytes, c.stateMemory = st.StateBytes, max(st.StateMemory, st.StateBytes)
	}
	if st.Handovers != nil {
		c.handovers = st.Handovers
	}
	if st.Producers == nil {
		return nil
	}
	c.producersAt = st.ProducersAt
	return c.dst.SetProducers(st.Producers, st.ProducersAt)
}

func (c *copier) reportProgress() {
	have := c.dst.Log().Stats().Bytes + c.dst.State().Size()
	c.src.move.Progress(have, have+c.logBytes+c.stateBytes)
}

// checkSpace returns an error if the rest of the shard does not fit on the disk or in memory.
func (c *copier) checkSpace() error {
	if err := c.Env.StateMemory.AdmitMove(c.stateMemory); err != nil {
		return err
	}
	if c.Env.Reserve.Full() {
		return errDiskFull
	}
	total, free, err := datadir.UsageOf(c.Env.Volume)(c.Env.DataDir)
	if err != nil {
		return nil //nolint:nilerr // some platforms and file systems do not report their usage
	}
	needed := c.logBytes + c.stateBytes
	if c.src.noStatus { // the estimate can be far too high
		needed = maxPageBytes
	}
	return c.space.claim(c.key, needed, total, free)
}
