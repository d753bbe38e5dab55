package relay

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// shards returns the stream's shards in order. The caller must not modify the slice.
func (s *Stream) shards() []*shard {
	if all := s.opened.Load(); all != nil {
		return *all
	}
	return nil
}

// openShards opens shards until the stream has count of them. On an error it adds none.
func (s *Stream) openShards(c *client.Client, count uint32) error {
	s.growing.Lock()
	defer s.growing.Unlock()
	if s.Retired() {
		return nil
	}
	have := s.shards()
	var added []*shard
	for i := uint32(len(have)); i < count; i++ {
		k := &shard{stream: s, index: i, opened: time.Now()}
		var err error
		if k.forwarder, err = c.NewForwarder(upstreamName(s.Name)); err == nil {
			k.forwarder.OnShardsChanged(s.shardsChanged)
			k.mirror, err = stream.OpenMirror(s.mirrorConfig(i), stream.Mirrored{Proposer: k, History: k, Paced: true})
		}
		if err != nil {
			discardShards(added)
			return err
		}
		added = append(added, k)
	}
	if len(have) > 0 && len(added) > 0 {
		s.grown.Store(new(time.Now()))
	}
	s.opened.Store(new(slices.Concat(have, added)))
	return nil
}

// growthGrace is how long after growth an upstream broker may still report an earlier shard count.
const growthGrace = 10 * time.Second

// predatesGrowth reports whether a description probably comes from an upstream broker that has not learned of the
// added shards yet. A stream that was recreated with fewer shards is detected by the first refresh after growthGrace.
func (s *Stream) predatesGrowth(count uint32, routing wire.Routing, now time.Time) bool {
	grown := s.grown.Load()
	return grown != nil && now.Sub(*grown) < growthGrace && routing == s.Routing && count > 0 && int(count) < len(s.shards())
}

// grow adds shards beside the existing ones, whose subscriptions and in-flight publishes continue.
func (s *Stream) grow(count uint32) {
	r := s.relay
	if r.cfg.Grown == nil {
		s.retire(stream.EndShutdown, "the shard count changed")
		return
	}
	ctx, cancel := context.WithTimeout(r.life, openWait)
	defer cancel()
	c, err := r.client(ctx, s.Name.Tenant)
	if err == nil {
		err = s.openShards(c, count)
	}
	if err != nil {
		r.cfg.Log.Warn("failed to open added shards; retrying at the next refresh", slog.String("stream", s.Name.String()), slog.Any("error", err))
		return
	}
	r.cfg.Grown(s)
}

// shardsChanged handles upstream's notice on a publish stream.
func (s *Stream) shardsChanged(to client.Shards) {
	switch have := uint32(len(s.shards())); {
	case to.Routing != s.Routing || to.Count < have:
		s.refreshInBackground(0)
	case to.Count > have:
		s.relay.begin(func() { s.grow(to.Count) })
	}
}

// refresh is one background call of Stream.Refresh.
type refresh struct {
	started time.Time
	done    chan struct{}
}

// refreshInBackground starts a Refresh, unless the last one is in progress or younger than maxAge. It returns the
// latest one.
func (s *Stream) refreshInBackground(maxAge time.Duration) *refresh {
	last := s.refreshed.Load()
	if last != nil {
		select {
		case <-last.done:
			if time.Since(last.started) < maxAge {
				return last
			}
		default:
			return last
		}
	}
	next := &refresh{started: time.Now(), done: make(chan struct{})}
	if s.refreshed.CompareAndSwap(last, next) {
		s.relay.begin(func() {
			defer close(next.done)
			s.Refresh()
		})
	}
	return s.refreshed.Load()
}

// maxRefreshWait limits how long a slow upstream delays the description of an open stream.
const refreshWait = 250 * time.Millisecond

// awaitRefresh brings the stream up to date if upstream responds promptly.
func (s *Stream) awaitRefresh(ctx context.Context) {
	latest := s.refreshInBackground(openAge)
	ctx, cancel := context.WithDeadline(ctx, latest.started.Add(refreshWait))
	defer cancel()
	select {
	case <-latest.done:
	case <-ctx.Done():
	}
}

// Refresh checks an open stream against upstream in the background.
func (r *Relay) Refresh(name stream.Name) {
	if s := r.opened(name); s != nil {
		s.refreshInBackground(0)
	}
}
