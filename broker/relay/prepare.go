package relay

import (
	"context"
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// parkTimeout is how long a history subscription that Prepare opened may wait for its reader before it is closed.
const parkTimeout = 10 * time.Second

// Prepare implements stream.Preparer. It starts the feed and resolves the start position as upstream would.
func (sh *shard) Prepare(ctx context.Context, start wire.Start) (stream.Prepared, error) {
	return sh.PrepareMatching(ctx, start, wire.KeyFilter{})
}

// PrepareMatching implements stream.MatchingPreparer.
func (sh *shard) PrepareMatching(ctx context.Context, start wire.Start, keys wire.KeyFilter) (stream.Prepared, error) {
	return sh.prepare(ctx, historyRequest{start: start, keys: keys})
}

// historyRequest selects the records of an upstream subscription.
type historyRequest struct {
	start        wire.Start
	keys         wire.KeyFilter
	latestPerKey bool
	onResumed    func(client.Resumed) // optional
}

func (sh *shard) prepare(ctx context.Context, req historyRequest) (stream.Prepared, error) {
	start := req.start
	sh.touch()
	var wanted *uint64
	if start.Kind == wire.StartOffset {
		wanted = &start.Offset
	}
	if err := sh.ensureFeed(ctx, wanted); err != nil {
		return stream.Prepared{}, sh.stream.relay.clientError(err)
	}
	defer sh.touch()
	switch end := sh.knownMark(); start.Kind {
	case wire.StartEarliest:
		if sh.canServeFromRing(ctx, 0) { // the ring and upstream both still have offset 0, so it is the earliest
			return stream.Prepared{Live: end}, nil
		}
		return sh.resolveUpstream(ctx, req)
	case wire.StartOffset:
		// A restore skips at least seglog.MinGap offsets, and only upstream knows whether a distant offset was skipped.
		// The ring can have superseded values below the subscriber's horizon.
		if start.Offset <= end && end-start.Offset < seglog.MinGap && start.Horizon.Offset() <= start.Offset && sh.canServeFromRing(ctx, start.Offset) {
			return stream.Prepared{Offset: start.Offset, Live: end}, nil
		}
		return sh.resolveUpstream(ctx, req)
	case wire.StartLast:
		return sh.resolveUpstream(ctx, req)
	default:
		return stream.Prepared{Offset: end, Live: end}, nil
	}
}

// resolveUpstream resolves a start position by subscribing upstream. If the ring lacks the resulting offset, it keeps
// (parks) that subscription for the subscriber's first history read.
func (sh *shard) resolveUpstream(ctx context.Context, req historyRequest) (stream.Prepared, error) {
	start, removed := req.start, min(sh.oldest.Load(), sh.fed.Mark())
	h, err := sh.openHistory(ctx, req)
	if start.Kind == wire.StartLast && isUnsupported(err) {
		return stream.Prepared{}, errors.ErrUnsupported
	}
	if err != nil {
		return stream.Prepared{}, sh.stream.relay.clientError(err)
	}
	at := stream.Prepared{Offset: h.sub.StartOffset(), Live: h.sub.LiveOffset(), Horizon: h.sub.Horizon()}
	if start.Kind != wire.StartLast {
		at.Live = max(at.Live, sh.knownMark())
	}
	if hasHistory(h.sub) {
		sh.observeMark(h.sub.LiveOffset())
	} else if at.Offset < removed { // a read of those control records would hold a history slot until the next event
		at.Offset, at.Skipped = removed, removed-at.Offset
	}
	if req.latestPerKey || start.Kind == wire.StartLatest || sh.fed.Holds(at.Offset) {
		h.close()
		return at, nil
	}
	sh.park(h)
	return at, nil
}

func (sh *shard) park(h *historySub) {
	h.parkedAt = time.Now()
	h.slots.markIdle(h.slot)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.parked = append(sh.parked, h)
}

// unpark removes and returns a parked subscription that can serve r, or nil if there is none.
func (sh *shard) unpark(r *historyReader) *historySub {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for i, h := range sh.parked {
		if horizon := h.sub.Horizon(); h.next == r.next && h.keys.Equal(r.keys) && (horizon == r.horizon || min(horizon, r.horizon) == 0) {
			sh.parked = slices.Delete(sh.parked, i, i+1)
			return h
		}
	}
	return nil
}

// closeParked closes the unused history subscriptions that Prepare opened at or before the given time.
func (sh *shard) closeParked(before time.Time) {
	var expired []*historySub
	sh.mu.Lock()
	sh.parked = slices.DeleteFunc(sh.parked, func(h *historySub) bool {
		if h.parkedAt.After(before) {
			return false
		}
		expired = append(expired, h)
		return true
	})
	sh.mu.Unlock()
	for _, h := range expired {
		h.close()
	}
}

// openHistory waits for a history slot and opens an upstream subscription for one subscriber. If upstream is too old to
// omit records, the subscription has all of them. A start at the last records then fails.
func (sh *shard) openHistory(ctx context.Context, req historyRequest) (*historySub, error) {
	r, tenant := sh.stream.relay, sh.stream.Name.Tenant
	if err := r.slots.acquire(ctx, tenant); err != nil {
		return nil, err
	}
	cfg := client.SubscribeConfig{Start: clientStart(req.start), Keys: req.keys, LatestPerKey: req.latestPerKey, OnResumed: req.onResumed}
	sub, err := sh.subscribeWith(ctx, cfg)
	if cfg.LatestPerKey && isUnsupported(err) {
		cfg.LatestPerKey = false
		sub, err = sh.subscribeWith(ctx, cfg)
	}
	if !req.keys.IsZero() && req.start.Kind != wire.StartLast && isUnsupported(err) {
		cfg.Keys = wire.KeyFilter{}
		sub, err = sh.subscribeWith(ctx, cfg)
	}
	if err != nil {
		r.slots.releaseUnused(tenant)
		return nil, err
	}
	r.cfg.Metrics.Relay.History.Inc()
	r.cfg.Shard.Memory.Charge(memory.Ingress, historyReaderBytes)
	slot := r.slots.activate(tenant, func() {
		_ = sub.Close() // a close error is irrelevant, because sub is no longer needed
		r.cfg.Metrics.Relay.History.Dec()
		r.cfg.Shard.Memory.Release(memory.Ingress, historyReaderBytes)
	})
	return &historySub{slots: r.slots, slot: slot, sub: sub, keys: req.keys, latestPerKey: cfg.LatestPerKey, next: sub.StartOffset()}, nil
}

func clientStart(start wire.Start) client.Start {
	switch start.Kind {
	case wire.StartEarliest:
		return client.Earliest()
	case wire.StartOffset:
		return client.Resume(start.Offset, start.Horizon)
	case wire.StartLast:
		return client.Last(uint32(start.Last()))
	default:
		return client.Latest()
	}
}
