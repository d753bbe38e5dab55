package relay

import (
	"context"
	"slices"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// parkTimeout is how long a history subscription that Prepare opened waits for its subscriber.
const parkedFor = 10 * time.Second

// Prepare implements stream.Preparer. It starts the feed and resolves start as upstream would.
func (k *shard) Prepare(ctx context.Context, start wire.Start) (stream.Prepared, error) {
	k.use()
	var wanted *uint64
	if start.Kind == wire.StartOffset {
		wanted = &start.Offset
	}
	if err := k.feed(ctx, wanted); err != nil {
		return stream.Prepared{}, refusal(err)
	}
	defer k.use()
	switch end := k.knownEnd(); start.Kind {
	case wire.StartEarliest:
		if k.serves(ctx, 0) { // upstream still retains offset 0
			return stream.Prepared{Live: end}, nil
		}
		return k.ask(ctx, client.Earliest())
	case wire.StartOffset:
		// Only the upstream knows whether a distant offset lies in the gap of a restore.
		if start.Offset <= end && end-start.Offset < seglog.MinGap && k.serves(ctx, start.Offset) {
			return stream.Prepared{Offset: start.Offset, Live: end}, nil
		}
		return k.ask(ctx, client.At(start.Offset))
	default:
		return stream.Prepared{Offset: end, Live: end}, nil
	}
}

// resolveUpstream resolves start by subscribing upstream. If start precedes the ring, it parks the subscription for
// reuse.
func (k *shard) ask(ctx context.Context, start client.Start) (stream.Prepared, error) {
	h, err := k.openHistory(ctx, start)
	if err != nil {
		return stream.Prepared{}, refusal(err)
	}
	at := stream.Prepared{Offset: h.sub.StartOffset(), Live: max(k.knownEnd(), h.sub.LiveOffset())}
	k.learnEnd(h.sub.LiveOffset())
	if k.mirror.Holds(at.Offset) {
		h.close()
		return at, nil
	}
	k.park(h)
	return at, nil
}

func (k *shard) park(h *held) {
	h.since = time.Now()
	h.slots.rest(h.slot)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.parked = append(k.parked, h)
}

// unpark removes and returns a parked subscription at offset, or nil if there is none.
func (k *shard) unpark(offset uint64) *held {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, h := range k.parked {
		if h.next == offset {
			k.parked = slices.Delete(k.parked, i, i+1)
			return h
		}
	}
	return nil
}

// dropParked closes the subscriptions that were parked no later than before.
func (k *shard) dropParked(before time.Time) {
	var late []*held
	k.mu.Lock()
	k.parked = slices.DeleteFunc(k.parked, func(h *held) bool {
		if h.since.After(before) {
			return false
		}
		late = append(late, h)
		return true
	})
	k.mu.Unlock()
	for _, h := range late {
		h.close()
	}
}

// openHistory waits for a history slot and opens an upstream subscription for one subscriber.
func (k *shard) openHistory(ctx context.Context, start client.Start) (*held, error) {
	r, tenant := k.stream.relay, k.stream.Name.Tenant
	if err := r.slots.wait(ctx, tenant); err != nil {
		return nil, err
	}
	sub, err := k.subscribe(ctx, start)
	if err != nil {
		r.slots.pass(tenant)
		return nil, err
	}
	r.cfg.Metrics.Relay.History.Inc()
	slot := r.slots.begin(tenant, func() {
		_ = sub.Close() // the subscription is discarded either way
		r.cfg.Metrics.Relay.History.Dec()
	})
	return &held{slots: r.slots, slot: slot, sub: sub, next: sub.StartOffset()}, nil
}
