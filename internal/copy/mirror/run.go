package mirror

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/mirrorstatus"
)

const listInterval = time.Second

var errNotListed = errors.New("no response yet")

// runner is the state of one call to Run.
type runner struct {
	*Mirror

	limits *limits
	relist chan struct{}
	listed chan struct{} // the view has changed
	view   atomic.Pointer[view]

	cutRead outcome

	revocations       revocationCopy
	revocationsCopied outcome
	revocationsWanted chan struct{} // a stream waits for a comparison
}

// view is the immutable result of one pass.
type view struct {
	catalogs

	names     []admin.Name
	followers map[admin.Name]*streamFollower
}

// shards returns the shards that are being copied, in a stable order.
func (v *view) shards() (all []*shardFollower) {
	for _, name := range v.names {
		all = append(all, v.followers[name].followers()...)
	}
	return all
}

// Run copies the streams until ctx ends, and then returns nil. It retries every failure, and returns an error only if
// the source is the target.
func (m *Mirror) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &runner{Mirror: m, limits: newLimits(), relist: make(chan struct{}, 1), listed: make(chan struct{}, 1)}
	r.revocations.mirror, r.revocationsWanted = m, make(chan struct{}, 1)
	r.view.Store(&view{catalogs: catalogs{source: listing{err: errNotListed}}})
	if m.Started != nil {
		m.Started(r.report)
	}
	positions := &positionCopy{runner: r, maxBytes: positionBytes}
	wg.Go(func() { positions.run(ctx) })
	wg.Go(func() { r.keepRoles(ctx) })
	wg.Go(func() { r.keepRevocations(ctx) })
	for logged := (mirrorstatus.Report{}); ctx.Err() == nil; {
		c, err := m.list(ctx, r.view.Load().catalogs)
		if err != nil || ctx.Err() != nil {
			return err
		}
		r.follow(ctx, &wg, c)
		report := r.report()
		logChanges(ctx, m.log(), logged, report)
		logged = report
		_ = sleep.UntilWoken(ctx, listInterval, r.relist) // the loop checks ctx
	}
	return nil
}

// follow passes new listings to the followers, which it starts and stops as streams come and go.
func (r *runner) follow(ctx context.Context, wg *sync.WaitGroup, c catalogs) {
	old := r.view.Load()
	v := &view{catalogs: c, names: c.names(r.Streams), followers: map[admin.Name]*streamFollower{}}
	for _, name := range v.names {
		f := old.followers[name]
		if f == nil {
			ctx, cancel := context.WithCancel(ctx)
			f = &streamFollower{runner: r, name: name, wake: make(chan struct{}, 1), cancel: cancel}
			f.settledMicros.Store(time.Now().UnixMicro())
			wg.Go(func() { f.run(ctx) })
		}
		v.followers[name] = f
	}
	r.view.Store(v)
	sleep.Wake(r.listed)
	for name, f := range old.followers {
		if v.followers[name] == nil {
			f.cancel()
		}
	}
	for _, name := range v.names {
		sleep.Wake(v.followers[name].wake)
	}
}

func (r *runner) report() mirrorstatus.Report {
	v := r.view.Load()
	report := v.report(v.names)
	for i, name := range v.names {
		v.followers[name].amend(&report.Streams[i])
	}
	blocker := v.blocker(v.names, report.Streams)
	if e, failing := r.failingCut(); failing && blocker == nil && slices.Contains(v.names, e.name) {
		if blocker = &report.Streams[slices.Index(v.names, e.name)]; blocker.State == mirrorstatus.Copying {
			blocker.State, blocker.Reason = mirrorstatus.Retrying, e.Error()
		}
	}
	v.noteBlocker(v.names, report.Streams, blocker)
	r.noteRevocations(&report)
	return report
}

func logChanges(ctx context.Context, log *slog.Logger, before, after mirrorstatus.Report) {
	cluster := func(side, before, after string) {
		if before == "" && after != "" {
			log.Warn("cannot list streams; retrying", "cluster", side, "error", after)
		} else if before != "" && after == "" {
			log.Info("cluster is available again", "cluster", side)
		}
	}
	cluster("source", before.SourceError, after.SourceError)
	cluster("target", before.TargetError, after.TargetError)
	if before.RevocationError == "" && after.RevocationError != "" {
		log.Warn("cannot copy revocations; retrying", "error", after.RevocationError)
	} else if before.RevocationError != "" && after.RevocationError == "" {
		log.Info("revocations are copied again")
	}
	known := map[mirrorstatus.Item]bool{}
	for _, s := range before.Streams {
		known[mirrorstatus.Item{Name: s.Name, Reason: string(s.State) + s.PositionsHeldBy}] = true
	}
	for _, item := range before.Unprotected {
		known[item] = true
	}
	for _, s := range after.Streams {
		level, attrs := slog.LevelInfo, []any{"stream", s.Name, "state", s.State}
		if s.Reason != "" {
			level, attrs = slog.LevelWarn, append(attrs, "reason", s.Reason)
		}
		if !known[mirrorstatus.Item{Name: s.Name, Reason: string(s.State) + s.PositionsHeldBy}] {
			log.Log(ctx, level, "mirror state changed", attrs...)
		}
	}
	for _, item := range after.Unprotected {
		if !known[item] {
			log.Warn("data is not protected", "name", item.Name, "reason", item.Reason)
		}
	}
}
