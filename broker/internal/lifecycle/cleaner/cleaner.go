package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	defaultInterval = 5 * time.Second
	// maxRetryIntervals limits the delay after failures, each of which may have read the whole log.
	maxRetryIntervals = 12
)

// pause is a reason to skip a shard that is not a failure.
type pause string

func (p pause) Error() string { return string(p) }

const (
	pauseDisabled   pause = "compaction is disabled"
	pauseRestoring  pause = "the stream is being restored"
	pauseMoving     pause = "the shard is moving"
	pauseIncomplete pause = "the shard is being repaired or closed"
)

// Config connects the cleaner to its broker.
type Config struct {
	*backend.Env
	Streams *registry.Registry
	// Interval is the time between checks of the shards. Defaults to 5s.
	Interval time.Duration
	// MapBytes limits the key map of a pass. Defaults to a share of the memory budget.
	MapBytes int64
	// GroupWait limits the wait for the consumer groups of each shard.
	GroupWait compaction.GroupWait
}

type cleaner struct {
	Config

	finder  GroupFinder
	cursor  *registry.Cursor
	traffic *registry.Total[traffic]
	shards  map[*backend.Shard]*shard
	streams map[catalog.Name][]*shard // the values of shards, by stream
	due     map[*shard]bool           // the shards that await a visit
	groups  map[string]*streamGroups  // by incarnation
	// dirtyBytes is the size of the uncompacted records of all shards, except those that a minimum lag is known to protect.
	dirtyBytes int64

	interrupted *shard // the shard whose pass waits for visitUrgent, or nil
	missedWake  bool   // whether visitUrgent has received from CompactionDue in this round
}

// shard is what the cleaner remembers of a local shard.
type shard struct {
	*backend.Shard

	name        catalog.Name
	incarnation string
	index       int

	summedBytes int64 // the shard's part of cleaner.dirtyBytes
	restsUntil  int64 // the result of nextDecision in the last visit

	extent    extent
	changedAt time.Time // when the committed mark was last seen to change
	measured  measurement
	leads     bool // as of the last call of observeRole
	limit     sizeLimit
	counted   sizeBasis

	stored         []groupPosition // the result of storedPositions at storedRevision
	storedRevision uint64
	held           heldRange
	waitsFor       string // describes the group that prevented the last decision, or is ""
	exceeded       string // names the limit that last ended a wait
	warnedAt       time.Time

	kept          shardstate.Kept // read after status.TombstonesBefore
	sweptReleases uint64          // kept.Releases at the last pass; a restart repeats that pass

	status                compaction.Status
	failingSince, retryAt time.Time
}

// extent identifies the contents of a log, so that the cleaner need not read an unchanged one.
type extent struct {
	oldest, mark uint64
	marks        seglog.CompactionMarks
}

func (s *shard) subject() string { return fmt.Sprintf("%s shard %d", s.name, s.index) }

// Run compacts the shards of the streams that enable it, until ctx ends.
func Run(ctx context.Context, cfg Config, finder GroupFinder) {
	cfg.Interval = cmp.Or(cfg.Interval, defaultInterval)
	c := &cleaner{
		Config: cfg, finder: finder, cursor: cfg.Streams.NewCursor(), traffic: registry.NewTotal(cfg.Streams, measureTraffic),
		shards: map[*backend.Shard]*shard{}, streams: map[catalog.Name][]*shard{}, due: map[*shard]bool{}, groups: map[string]*streamGroups{},
	}
	for sleep.UntilWoken(ctx, c.Interval, c.CompactionDue) == nil {
		for unfinished := true; unfinished || c.missedWake; {
			unfinished, c.missedWake = false, false
			for _, s := range c.findShards() { // one pass each, so that a large shard cannot starve the others
				unfinished = ctx.Err() == nil && c.visit(ctx, s) || unfinished
			}
		}
	}
}

// mustCatchUp reports whether k is a leader that may have values whose tombstones other replicas have removed. It serves
// no old offsets until it has removed those values, so it does that even if compaction has since been disabled.
func mustCatchUp(k *backend.Shard) bool {
	return max(k.Oldest(), k.Segments.CompactionMarks().Cleaned) < k.Tables().Compaction().TombstonesBefore && k.Leads()
}

// visit runs at most one decision and one pass. It reports whether another pass should follow immediately.
func (c *cleaner) visit(ctx context.Context, s *shard) (unfinished bool) {
	if !c.due[s] { // visitUrgent has visited or forgotten the shard
		return false
	}
	delete(c.due, s)
	c.observeRole(s)
	if s.observe(); time.Now().Before(s.retryAt) {
		c.applySizeLimit(s)
		c.cursor.Revisit(s.name)
		return false
	}
	c.forgetDeletedGroups(s)
	s.waitsFor, s.restsUntil = "", forever
	before := s.extent.marks
	settings, err := c.settings(s)
	if err == nil && settings.Enabled && s.settled() {
		err = c.decide(ctx, s, settings)
	}
	if err == nil && !s.settled() {
		c.applySizeLimit(s) // the records that have passed the minimum lag must not count twice after the pass
		err = c.clean(ctx, s)
		s.restsUntil = 0 // the next decision depends on the pass
		s.observe()
	}
	if ctx.Err() == nil {
		c.report(s, err)
	}
	c.reschedule(s, err)
	return err == nil && s.extent.marks != before && !s.settled()
}

// observeRole forgets a follower's failures when it becomes the leader. Their cause, such as a partition, has probably
// ended, and a leader that counts as stalled lets the size limit remove live keys.
func (c *cleaner) observeRole(s *shard) {
	led := s.leads
	if s.leads = s.Leads(); s.leads && !led && !s.failingSince.IsZero() {
		s.retryAt = time.Time{}
		c.report(s, nil)
	}
}

// observe updates the shard's extent and the offsets in its status.
func (s *shard) observe() {
	now, decided := extent{s.Oldest(), s.Mark(), s.Segments.CompactionMarks()}, s.Tables().Compaction()
	if now.mark != s.extent.mark {
		s.changedAt = time.Now()
	}
	if now != s.extent {
		s.extent, s.status.DirtyBytes = now, s.Segments.RecordBytesAfter(max(now.oldest, now.marks.Cleaned))
	}
	s.status.Before, s.status.TombstonesBefore = decided.Before, decided.TombstonesBefore
	s.status.Cleaned, s.status.Purged = now.marks.Cleaned, now.marks.Swept
	s.kept = s.Tables().Kept()
}

func (s *shard) settled() bool {
	return s.extent.marks.Settled(s.status.Before, s.tombstonesBefore()) && s.sweptReleases == s.kept.Releases
}

// tombstonesBefore returns the offset below which this copy may remove tombstones.
func (s *shard) tombstonesBefore() uint64 {
	if s.Cleaning().IsBeingCopied() { // a purge could make the other replica start again, indefinitely
		return s.extent.marks.Purged
	}
	return s.status.TombstonesBefore
}

// settings returns the stream's settings from the local catalog, or a pause.
func (c *cleaner) settings(s *shard) (catalog.Compaction, error) {
	switch e := c.Streams.Stored(s.name); {
	case e == nil || e.Incarnation != s.incarnation || e.Deleting || !c.Capabilities.Enabled(capability.Compaction),
		!e.Spec.Compaction.Enabled && !mustCatchUp(s.Shard):
		return catalog.Compaction{}, pauseDisabled
	case e.Restore.Pending:
		return catalog.Compaction{}, pauseRestoring
	case s.index < len(e.Places) && e.Places[s.index].Moving != "":
		return catalog.Compaction{}, pauseMoving
	case s.Segments.Next() < max(s.extent.mark, s.extent.marks.Point, s.status.Before):
		return catalog.Compaction{}, pauseIncomplete
	default:
		return e.Spec.Compaction, nil
	}
}

// confirmSettings is like settings, but waits for a current catalog. A broker that was down or partitioned would
// otherwise remove records after compaction was disabled. It also fails if the disk is full.
func (c *cleaner) confirmSettings(ctx context.Context, s *shard) (catalog.Compaction, error) {
	if c.Reserve.Full() {
		return catalog.Compaction{}, datadir.ErrFull
	}
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	if err := c.Streams.SyncCatalog(ctx); err != nil {
		return catalog.Compaction{}, fmt.Errorf("confirm the stream's settings: %w", err)
	}
	return c.settings(s)
}

// report publishes the shard's status after an attempt, and schedules the retry of a failure.
func (c *cleaner) report(s *shard, err error) {
	reason, _ := errors.AsType[pause](err)
	if errors.Is(err, compaction.ErrPaused) || errors.Is(err, seglog.ErrClosed) || errors.Is(err, stream.ErrClosed) {
		reason = pauseIncomplete
	}
	s.status.Paused = string(reason)
	if err == nil {
		s.status.Paused = s.waitsFor
	}
	switch now := time.Now(); {
	case err != nil && reason == "":
		if s.failingSince.IsZero() {
			s.failingSince = now
			s.Health.Log.Warn("failed to compact the shard; retrying", slog.Any("error", err))
		}
		failing := now.Sub(s.failingSince)
		s.retryAt = now.Add(min(failing/2, maxRetryIntervals*c.Interval))
		s.status.Error, s.status.Stalled = err.Error(), failing >= compaction.StallAfter
		c.Background.Report(background.Compaction, s.subject(), err)
	case !s.failingSince.IsZero():
		s.failingSince, s.status.Error, s.status.Stalled = time.Time{}, "", false
		c.Background.Report(background.Compaction, s.subject(), nil)
	}
	c.applySizeLimit(s)
	if s.status != s.Cleaning().Status() {
		s.Cleaning().SetStatus(s.status)
		s.NoteChange()
	}
}
