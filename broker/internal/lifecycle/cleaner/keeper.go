package cleaner

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/rules/shardplan"
)

// searchesPerLifetime limits how often a shard searches the others, which can read their whole logs.
const searchesPerLifetime = 8

var errTooManyKept = fmt.Errorf("the shard keeps %d separate runs of tombstones for values in other shards, so later tombstones expire late; "+
	"delete those values with 'felix pub --tombstone --shard', or copy the stream", shardstate.MaxKeptRanges)

// ValueFinder searches a shard on any broker.
type ValueFinder interface {
	// FindValues visits stored values of the keys, which must be distinct. They include each key's lowest rank.
	FindValues(ctx context.Context, e *catalog.Entry, shard uint32, keys [][]byte, visit func(compaction.Value)) error
	// SurveyValues extends a survey to the shard's end, or until it excludes no key. It keeps its progress if it fails.
	SurveyValues(ctx context.Context, e *catalog.Entry, shard uint32, survey *compaction.Survey) error
}

type keeper struct {
	Config

	finder  ValueFinder
	cursor  *registry.Cursor
	traffic *registry.Total[traffic]
	led     map[catalog.Name]*keptStream
	// surveys has, by incarnation and shard, what is known of the streams in led.
	surveys map[string]map[uint32]compaction.Survey
}

// keptStream is a stream whose tombstones this broker reviews.
type keptStream struct {
	incarnation string
	shards      map[*backend.Shard]*keptShard
}

// keptShard is what the keeper remembers of a shard that this broker leads.
type keptShard struct {
	*backend.Shard

	index                             uint32
	subject                           string
	searchedAt, failingSince, retryAt time.Time
}

// checksTombstones reports whether a stream's tombstones may be removed only as shardstate.Kept permits. A standby's
// source can have a later format version.
func (c *Config) checksTombstones(e *catalog.Entry) bool {
	return e != nil && e.Layout().KeysSpanShards() && (e.Mirror.Standby || c.Capabilities.Enabled(capability.KeptTombstones))
}

// KeepTombstones commits which tombstones delete values in other shards, until ctx ends. It is separate from Run, so
// that an unavailable shard delays no compaction and never counts as a stall, which would let size limits evict keys.
func KeepTombstones(ctx context.Context, cfg Config, finder ValueFinder) {
	cfg.Interval = cmp.Or(cfg.Interval, defaultInterval)
	k := &keeper{
		Config: cfg, finder: finder, cursor: cfg.Streams.NewCursor(), traffic: registry.NewTotal(cfg.Streams, measureTraffic),
		led: map[catalog.Name]*keptStream{}, surveys: map[string]map[uint32]compaction.Survey{},
	}
	for sleep.For(ctx, k.Interval) == nil {
		for name, st := range k.cursor.Changed(maps.Keys(k.led)) {
			k.visitStream(ctx, name, st)
		}
	}
}

// visitStream visits the shards that this broker leads, and forgets all others. st is nil if the stream was deleted.
func (k *keeper) visitStream(ctx context.Context, name catalog.Name, st *registry.Stream) {
	former, current := cmp.Or(k.led[name], &keptStream{}), &keptStream{}
	if st != nil && mayKeepTombstones(st.Entry) {
		if k.checksTombstones(st.Entry) {
			current = k.visitShards(ctx, st, former)
		} else { // the stream does not change when the format version is finalized
			k.cursor.Revisit(name)
		}
	}
	for s, old := range former.shards {
		if current.shards[s] == nil {
			k.Background.Forget(old.subject)
		}
	}
	if len(current.shards) == 0 || current.incarnation != former.incarnation {
		delete(k.surveys, former.incarnation)
	}
	if len(current.shards) == 0 {
		delete(k.led, name)
	} else {
		k.led[name] = current
	}
}

func mayKeepTombstones(e *catalog.Entry) bool {
	writable := !e.Deleting && !e.Restore.Pending && !e.Mirror.Standby
	return writable && e.Spec.Compaction.Enabled && e.Layout().KeysSpanShards()
}

func (k *keeper) visitShards(ctx context.Context, st *registry.Stream, former *keptStream) *keptStream {
	e := st.Entry
	current := &keptStream{incarnation: e.Incarnation, shards: map[*backend.Shard]*keptShard{}}
	for i, s := range st.LocalShards() {
		if s.Segments == nil || !s.Leads() {
			continue
		}
		kept := former.shards[s]
		if kept == nil {
			kept = &keptShard{Shard: s, index: uint32(i), subject: fmt.Sprintf("tombstones of %s shard %d", e.Spec.Name, i)}
		}
		current.shards[s] = kept
		if k.surveys[e.Incarnation] == nil {
			k.surveys[e.Incarnation] = map[uint32]compaction.Survey{}
		}
		k.visit(ctx, e, kept)
		if _, due := kept.reviewEnd(s.Tables()); due || !kept.failingSince.IsZero() {
			k.cursor.Revisit(e.Spec.Name)
		}
	}
	return current
}

// reviewEnd returns the offset below which a review covers tombstones, and reports whether there are any to review.
func (s *keptShard) reviewEnd(state *shardstate.State) (cleaned uint64, due bool) {
	kept := state.Kept()
	cleaned = min(s.Segments.CompactionMarks().Cleaned, state.Compaction().Before, s.Mark())
	return cleaned, len(kept.Ranges) > 0 || kept.Checked < cleaned
}

// visit reviews a shard's tombstones if that is due.
func (k *keeper) visit(ctx context.Context, e *catalog.Entry, s *keptShard) {
	if ctx.Err() != nil || time.Now().Before(s.retryAt) || time.Since(s.searchedAt) < e.Spec.Compaction.TombstoneLifetime/searchesPerLifetime {
		return
	}
	start := time.Now()
	err := k.review(ctx, e, s)
	if s.retryAt = time.Now().Add(time.Since(start)); err == nil || ctx.Err() != nil {
		s.failingSince, err = time.Time{}, nil
	} else if s.failingSince.IsZero() {
		s.failingSince = start
		s.Health.Log.Warn("the removal of tombstones is postponed", slog.Any("error", err))
	} else {
		s.retryAt = s.retryAt.Add(min(start.Sub(s.failingSince)/2, maxRetryIntervals*k.Interval))
	}
	k.Background.Report(background.Compaction, s.subject, err)
}

// review searches the other shards for the keys of kept and newly compacted tombstones, and commits the result.
func (k *keeper) review(ctx context.Context, e *catalog.Entry, s *keptShard) error {
	state := s.Tables()
	old, decided := state.Kept(), state.Compaction()
	cleaned, due := s.reviewEnd(state)
	if !due {
		return nil
	}
	// The catalog describes a write before it is stored, so this layout covers all values that precede the tombstones.
	e, err := k.currentEntry(ctx, e)
	if err != nil || e == nil || expectsLateValues(e.Layout(), s.Now()) {
		return err
	}
	expired := s.Cutoff(e.Spec.Compaction.TombstoneLifetime)
	if n := len(old.Ranges); n > 0 {
		expired = expired.Add(-k.releaseDelay(e, s.Shard, old.Ranges[n-1].To))
	}
	review := compaction.NewReview(compaction.Coalesce(old, s.Segments.CompactionMarks().Swept), decided.TombstonesBefore, cleaned, s.Now().UnixMicro(), expired.UnixMicro())
	search := tombstoneSearch{keeper: k, entry: e, shard: s, review: review, surveyed: map[uint32]bool{}}
	if err := search.run(ctx); err != nil {
		return err
	}
	next := review.Finish()
	if !next.Equal(old) && s.Tables().Kept().Equal(old) {
		ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
		defer cancel()
		if _, err := s.Execute(ctx, next.Command()); err != nil {
			return fmt.Errorf("commit the kept tombstones: %w", err)
		}
	}
	if search.asked {
		s.searchedAt = time.Now()
	}
	if next.Checked < cleaned {
		return errTooManyKept
	}
	return nil
}

// currentEntry returns the newest version of e, or nil if the stream was deleted.
func (k *keeper) currentEntry(ctx context.Context, e *catalog.Entry) (*catalog.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	if err := k.Streams.SyncCatalog(ctx); err != nil {
		return nil, fmt.Errorf("confirm the stream's shards: %w", err)
	}
	if now := k.Streams.Stored(e.Spec.Name); now != nil && now.Incarnation == e.Incarnation {
		return now, nil
	}
	return nil, nil
}

// expectsLateValues reports whether a future write can rank below a stored tombstone. See shardplan.Layout.Rank.
func expectsLateValues(l shardplan.Layout, now time.Time) bool {
	return len(l.History) > 0 && l.Placement()&(shardplan.Pinned|shardplan.Unknown) != 0 &&
		now.Sub(time.UnixMicro(l.History[len(l.History)-1].TimeMicros)).Abs() < wire.AdditionMargin
}
