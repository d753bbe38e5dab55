package service

import (
	"context"
	"time"

	"felix.dev/felix/broker/stream"
)

const (
	// proxyReturnInterval is how often the broker checks whether a local replica can take over from a fed shard.
	proxyReturnInterval = 2 * time.Second
	// proxyReturnPause separates a subscriber's returns, because a replica that keeps falling behind delays it each time.
	proxyReturnPause = 30 * time.Second
)

// PreferLocalReplica lets a fed shard's subscription move to the local replica once that is readable. It must precede Start, and
// has no effect on other subscriptions. at is the argument of Register.
func (src *Source) PreferLocalReplica(sub *Subscription, at *Location) {
	if src.opened.conn.svc.Followers != nil && src.isReplicated(at.Stream) && at.Shard.IsMirror() {
		sub.origin = &origin{src: src, incarnation: at.Stream.Incarnation, index: at.Index}
	}
}

// returnToLocalReplicas ends the fed shards' subscriptions that a local replica can serve, so that they continue there.
func (s *Service) returnToLocalReplicas(ctx context.Context) {
	byShard := map[*stream.Shard][]*Subscription{}
	for _, sub := range s.openSubscriptions.snapshot() {
		if sub.PrefersLocalReplica() && sub.Shard().IsMirror() && time.Since(sub.origin.returnedAt) >= proxyReturnPause {
			byShard[sub.Shard()] = append(byShard[sub.Shard()], sub)
		}
	}
	for _, subs := range byShard {
		if s.Draining() || !s.isLocallyReadable(ctx, subs[0].origin) {
			continue
		}
		for _, sub := range subs {
			if sub.isLive() && sub.Stopped() == 0 {
				sub.origin.returnedAt = time.Now()
				sub.returning.Store(true)
				sub.Redirect(nil)
			}
		}
	}
}

// isLive reports whether the subscription needs no history, in which replicas differ.
func (sub *Subscription) isLive() bool {
	i := sub.Info()
	return (i.State == stream.Waiting || i.State == stream.Live) && i.Next >= max(i.Live, sub.Horizon().Offset())
}

func (s *Service) isLocallyReadable(ctx context.Context, o *origin) bool {
	st, err := o.src.Stream()
	if err != nil || st.Incarnation != o.incarnation {
		return false
	}
	place, ok := st.Place(o.index)
	if !ok {
		return false
	}
	if led, _ := place.Here(); led != nil {
		return led.AllowsFollowers() // under Block, the subscribers would begin to delay publishers
	}
	_, err = s.Followers.Open(ctx, st, o.index)
	return err == nil
}
