package service

import (
	"context"

	"felix.dev/felix/broker/stream"
)

// Followers routes readers to the followers of Quorum shards. Package followers documents the methods.
type Followers interface {
	Zone() string
	Select(ctx context.Context, st *stream.Stream, shard uint32, zone, client string) (to *stream.Elsewhere, later bool)
	Open(ctx context.Context, st *stream.Stream, shard uint32) (*stream.Following, error)
}

// SelectFollower returns the follower that should serve a reader in zone instead of at.Shard, or nil if there is none. In
// that case, later reports whether another attempt may find one.
func (c *Conn) SelectFollower(at *Location, zone string) (to *stream.Elsewhere, later bool) {
	if zone == "" || c.svc.Followers == nil || c.IsPeer() || !at.Shard.AllowsFollowers() {
		return nil, false
	}
	return c.svc.Followers.Select(c.ctx, at.Stream, at.Index, zone, c.Remote)
}

// RegisterOnFollower is like Register for a shard that another broker leads. It returns nil if the local replica cannot
// serve the subscription. The caller must then redirect the client, because only the leader may reject an offset.
func (src *Source) RegisterOnFollower(at Location, o stream.SubscribeOptions) *Subscription {
	c := src.opened.conn
	if c.svc.Followers == nil || c.IsPeer() {
		return nil
	}
	var sub *Subscription
	var err error
	if o.Following, err = c.svc.Followers.Open(c.ctx, at.Stream, at.Index); err == nil {
		at.Shard, at.Leader = o.Following.Shard(), nil
		sub, err = src.Register(&at, o, nil)
	}
	if err != nil {
		c.svc.Log.Debug("the follower cannot serve a subscription", "stream", at.Stream.Name.String(), "shard", at.Index, "error", err)
		return nil
	}
	c.svc.Metrics.Subscriptions.OnFollower.Inc()
	return sub
}
