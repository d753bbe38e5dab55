package relay

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"felix.dev/felix/broker/internal/base/sharedcall"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// shards returns the stream's shards in order. The caller must not modify the slice.
func (s *Stream) shards() []*shard {
	if all := s.shardList.Load(); all != nil {
		return *all
	}
	return nil
}

// openShards opens shards until the stream has count of them. It adds none on an error or if the stream is retired.
func (s *Stream) openShards(c *client.Client, count uint32) error {
	s.growMu.Lock()
	defer s.growMu.Unlock()
	if s.Retired() {
		return nil
	}
	existing := s.shards()
	var added []*shard
	for i := uint32(len(existing)); i < count; i++ {
		sh := &shard{stream: s, index: i, openedAt: time.Now(), endConfirmations: sharedcall.New(), endRequests: sharedcall.New()}
		var err error
		if sh.forwarder, err = c.NewForwarder(upstreamName(s.Name)); err == nil {
			sh.forwarder.OnShardsChanged(s.handleShardsChanged)
			sh.fed, err = stream.OpenMirror(s.fedShardConfig(i), stream.Mirrored{Proposer: sh, History: sh, Paced: true})
			if err != nil {
				sh.forwarder.Close()
			}
		}
		if err != nil {
			discardShards(added)
			return err
		}
		added = append(added, sh)
	}
	if len(existing) > 0 && len(added) > 0 {
		s.grownAt.Store(new(time.Now()))
	}
	s.shardList.Store(new(slices.Concat(existing, added)))
	return nil
}

// growthGrace is how long after shards were added an upstream broker may still report the earlier shard count.
const growthGrace = 10 * time.Second

// predatesGrowth reports whether a description probably comes from an upstream broker that has not learned of the
// added shards yet. A stream that was recreated with fewer shards is detected by the first refresh after growthGrace.
func (s *Stream) predatesGrowth(count uint32, routing wire.Routing, now time.Time) bool {
	grown := s.grownAt.Load()
	return grown != nil && now.Sub(*grown) < growthGrace && routing == s.Routing && count > 0 && int(count) < len(s.shards())
}

// grow adds shards until the stream has count of them. Existing subscriptions and in-flight publishes continue. If
// Config.Grown is nil, grow retires the stream instead.
func (s *Stream) grow(count uint32) {
	r := s.relay
	if r.cfg.Grown == nil {
		s.retire(stream.EndShutdown, "the shard count changed")
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, openTimeout)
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

// handleShardsChanged adds shards or refreshes the stream when upstream reports a new shard layout to a publisher.
func (s *Stream) handleShardsChanged(to client.Shards) {
	switch existing := uint32(len(s.shards())); {
	case to.Routing != s.Routing || to.Count < existing:
		s.refreshInBackground(0)
	case to.Count > existing:
		s.relay.spawn(func() {
			s.grow(to.Count)
			s.followLayout()
		})
	}
}

// refresh is one background call of Stream.Refresh.
type refresh struct {
	started time.Time
	done    chan struct{}
}

// refreshInBackground starts a Refresh, unless one is running or started within maxAge. It returns the latest refresh.
func (s *Stream) refreshInBackground(maxAge time.Duration) *refresh {
	last := s.lastRefresh.Load()
	if last != nil && (!isClosed(last.done) || time.Since(last.started) < maxAge) {
		return last
	}
	next := &refresh{started: time.Now(), done: make(chan struct{})}
	if s.lastRefresh.CompareAndSwap(last, next) {
		s.relay.spawn(func() {
			defer close(next.done)
			s.Refresh()
		})
	}
	return s.lastRefresh.Load()
}

// maxRefreshWait limits how long Describe waits for upstream before it uses an open stream's cached description.
const maxRefreshWait = 250 * time.Millisecond

// awaitRefresh refreshes a description older than descriptionTTL, and waits at most maxRefreshWait for upstream.
func (s *Stream) awaitRefresh(ctx context.Context) {
	latest := s.refreshInBackground(descriptionTTL)
	ctx, cancel := context.WithDeadline(ctx, latest.started.Add(maxRefreshWait))
	defer cancel()
	select {
	case <-latest.done:
	case <-ctx.Done():
	}
}

// Refresh starts Stream.Refresh in the background, unless the stream is not open or a background refresh is running.
func (r *Relay) Refresh(name stream.Name) {
	if s := r.findOpen(name); s != nil {
		s.refreshInBackground(0)
	}
}
