package groups

import (
	"context"
	"slices"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Serve responds to any group request except a poll.
func (c *Coordinator) Serve(ctx context.Context, shard *stream.Shard, request wire.ShardRequest, offer wire.Offer) (wire.Message, error) {
	name := request.Target().Group
	if err := validateName(name); err != nil {
		return nil, err
	}
	q := c.acquireQueue(shard, name)
	defer c.releaseQueue(q)
	var response wire.Message
	err := q.submit(ctx, &operation{apply: func(_ context.Context, g *group, at shardView) (err error) {
		response, err = g.serve(at, request)
		return err
	}})
	if err != nil {
		return nil, err
	}
	if info, ok := response.(*wire.GroupInfo); ok && !offer.FeaturesHi.Has(wire.FeatureHiGroupBatch) {
		info.Lag = 0
	}
	return response, nil
}

// serve applies a request. After an error, g is unchanged and the response is meaningless.
func (g *group) serve(at shardView, request wire.Message) (wire.Message, error) {
	switch m := request.(type) {
	case *wire.GroupAck:
		return &wire.CacheOK{RequestID: m.RequestID}, g.ack(at, m.Offset)
	case *wire.GroupNack:
		return &wire.CacheOK{RequestID: m.RequestID}, g.nack(at, m.Offset, m.Attempts, m.DelayMS)
	case *wire.GroupExtend:
		return &wire.GroupExtended{RequestID: m.RequestID, VisibleMS: clampMillis(m.ExtendMS)}, g.extend(at, m.Offset, m.Attempts, m.ExtendMS)
	case *wire.GroupSettle:
		stale, err := g.settle(at, m.Ranges)
		return &wire.GroupSettled{RequestID: m.RequestID, Stale: stale}, err
	case *wire.GroupDeadLetter:
		return &wire.CacheOK{RequestID: m.RequestID}, g.deadLetter(at, m.Offset)
	case *wire.GroupDiscard:
		return &wire.CacheOK{RequestID: m.RequestID}, g.discard(m.Offset)
	case *wire.GroupRedrive:
		return &wire.CacheOK{RequestID: m.RequestID}, g.redrive(m.Offset)
	case *wire.GroupDeadLetters:
		return &wire.GroupDeadLetterList{RequestID: m.RequestID, Offsets: slices.Clone(g.deadLetters)}, nil
	case *wire.GroupSeek:
		offset, moved, err := g.seek(at, m.Start, m.IfNew)
		return &wire.GroupPosition{RequestID: m.RequestID, Offset: offset, Moved: moved}, err
	case *wire.GroupDescribe:
		info := g.describe(at)
		info.RequestID = m.RequestID
		return info, nil
	case *wire.GroupDelete:
		existed := g.exists
		*g = group{}
		return &wire.GroupDeleted{RequestID: m.RequestID, Existed: existed}, nil
	}
	return nil, invalidError("%s is not a consumer group request", request.MessageType())
}
