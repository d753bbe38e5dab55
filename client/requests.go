package client

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/wire"
)

// errorOf makes an *Error of the parts of an error message. Without a class the code's own is taken; without a code
// everything may be retried, except for what is forbidden, which is known by its text.
func errorOf(message, code, retry string, detail *wire.ErrorDetail) *Error {
	e := &Error{Message: message}
	known := false
	if code != "" {
		if e.Code, known = wire.ParseCode(code); !known {
			e.Message = message + " [" + code + "]"
		}
	}
	switch {
	case retry != "":
		e.Retry = wire.ParseRetry(retry)
	case known:
		e.Retry = e.Code.DefaultRetry()
	default:
		e.Retry = retryByText(message)
	}
	if detail != nil {
		e.Reason = detail.Reason
		e.RetryAfter = millis(detail.RetryAfterMS)
	}
	return e
}

// errorOfAck makes an *Error of a failed ack.
func errorOfAck(a *wire.Ack) *Error {
	e := &Error{Message: a.Message}
	if a.HasCode {
		e.Code, e.Retry = a.Code, a.Retry
	} else {
		e.Retry = retryByText(a.Message)
	}
	if a.HasDetail {
		e.Reason = a.Reason
		e.RetryAfter = millis(a.RetryAfterMS)
	}
	return e
}

// millis reads a wait from the wire. More than an hour is not a suggestion but a mistake.
func millis(ms uint64) time.Duration {
	return min(time.Duration(min(ms, uint64(time.Hour/time.Millisecond)))*time.Millisecond, time.Hour)
}

// Shards returns a stream's shard count and key routing method.
func (c *Client) Shards(ctx context.Context, s Stream) (Shards, error) {
	d, err := c.describe(ctx, &wire.StreamShards{Namespace: s.Namespace, Stream: s.Name})
	return d.Shards, err
}

// Describe is like Shards, but also returns the stream settings that a relay needs. via lists the relays that the
// request has passed through, including the caller.
func (c *Client) Describe(ctx context.Context, s Stream, via []string) (Description, error) {
	return c.describe(ctx, &wire.StreamShards{Namespace: s.Namespace, Stream: s.Name, Details: true, Via: via})
}

func (c *Client) describe(ctx context.Context, ask *wire.StreamShards) (Description, error) {
	s := Stream{Namespace: ask.Namespace, Name: ask.Stream}
	if err := s.validate(); err != nil {
		return Description{}, err
	}
	cn, err := c.pool.Get(ctx, "", false)
	if err != nil {
		return Description{}, err
	}
	if !cn.features.Has(wire.FeatureStreamShards) {
		return Description{}, &UnsupportedError{What: "stream_shards"}
	}
	ask.TenantID, ask.RequestID = c.cfg.Tenant, 1
	m, err := cn.ask(ctx, ask)
	if err != nil {
		return Description{}, err
	}
	view, ok := m.(*wire.StreamShardsView)
	if !ok {
		return Description{}, unexpected("stream_shards", m)
	}
	if view.Shards == 0 {
		return Description{}, &Error{
			Code: wire.CodeNotFound, Retry: wire.RetryAfter,
			Message: "stream not found: " + s.String(),
		}
	}
	return Description{Shards{Count: view.Shards, Routing: view.Routing}, view.Details}, nil
}

// Topology returns the brokers of the cluster. For a standalone broker it returns an *UnsupportedError.
func (c *Client) Topology(ctx context.Context) ([]Broker, error) {
	cn, err := c.pool.Get(ctx, "", false)
	if err != nil {
		return nil, err
	}
	return cn.topology(ctx)
}

func (cn *conn) topology(ctx context.Context) ([]Broker, error) {
	if !cn.features.Has(wire.FeatureTopology) {
		return nil, &UnsupportedError{What: "topology"}
	}
	m, err := cn.ask(ctx, &wire.Topology{})
	if err != nil {
		return nil, err
	}
	view, ok := m.(*wire.TopologyView)
	if !ok {
		return nil, unexpected("topology", m)
	}
	brokers := make([]Broker, len(view.Brokers))
	for i, b := range view.Brokers {
		brokers[i] = Broker{NodeID: b.NodeID, Addr: b.Addr}
	}
	return brokers, nil
}

// topologyAge is how old the list of a cluster's brokers becomes: brokers are added while clients are connected, and those
// that were there before may go. Up to half of it is added at random.
const topologyAge = time.Minute

// followTopology adds the brokers of the cluster behind a connection to those that are tried when it is lost, as long as it
// lives.
func (c *Client) followTopology(cn *conn) {
	ctx := cn.Link.Context()
	for {
		brokers, err := cn.topology(ctx)
		switch {
		case err == nil:
			for _, b := range brokers {
				c.pool.Learn(b.Addr)
			}
		case !cn.Alive():
			return
		default:
			c.log.Warn("failed to refresh the cluster topology; using the known brokers", "broker", cn.Addr, "error", err)
		}
		again := time.NewTimer(topologyAge + rand.N(topologyAge/2)) //nolint:gosec // so that clients do not ask all at once
		select {
		case <-again.C:
		case <-ctx.Done():
			again.Stop()
			return
		}
	}
}

// ShardOwners returns the leader of each shard of a stream.
func (c *Client) ShardOwners(ctx context.Context, s Stream) ([]ShardOwner, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	cn, err := c.pool.Get(ctx, "", false)
	if err != nil {
		return nil, err
	}
	if !cn.features.Has(wire.FeatureShardOwners) {
		return nil, &UnsupportedError{What: "shard_owners"}
	}
	m, err := cn.ask(ctx, &wire.ShardOwners{
		TenantID: c.cfg.Tenant, Namespace: s.Namespace, Name: s.Name, Kind: wire.OwnersOfStream, RequestID: 1,
	})
	if err != nil {
		return nil, err
	}
	view, ok := m.(*wire.ShardOwnersView)
	if !ok {
		return nil, unexpected("shard_owners", m)
	}
	owners := make([]ShardOwner, len(view.Owners))
	for i, o := range view.Owners {
		owners[i] = ShardOwner{Shard: o.Shard, NodeID: o.NodeID, Addr: o.Addr, Generation: o.Generation, Unavailable: o.Unavailable}
	}
	return owners, nil
}

func unexpected(request string, m wire.Message) error {
	return &ProtocolError{Where: whereControl, Err: fmt.Errorf("unexpected response to %s: %q", request, m.MessageType())}
}
