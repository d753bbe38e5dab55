package service

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/groups"
	"felix.dev/felix/broker/wire"
)

var (
	_ = handle(TypedHandler[*wire.GroupPoll]{
		Features: wire.FeatureConsumerGroup | wire.FeatureGroupConsumer | wire.FeatureGroupSkipped | wire.FeatureGroupPublisher,
		Action:   auth.GroupConsume, needsLog: true, Serve: groupPoll,
	})
	_ = handleGroup[*wire.GroupAck](wire.FeatureConsumerGroup, 0, auth.GroupConsume)
	_ = handleGroup[*wire.GroupNack](wire.FeatureConsumerGroup, 0, auth.GroupConsume)
	_ = handleGroup[*wire.GroupSettle](0, wire.FeatureHiGroupBatch, auth.GroupConsume)
	_ = handleGroup[*wire.GroupExtend](wire.FeatureGroupClaimControl, 0, auth.GroupConsume)
	_ = handleGroup[*wire.GroupDeadLetter](wire.FeatureGroupClaimControl, 0, auth.GroupConsume)
	_ = handleGroup[*wire.GroupDeadLetters](wire.FeatureGroupDeadLetters, 0, auth.GroupConsume)
	_ = handleGroup[*wire.GroupDiscard](wire.FeatureGroupDeadLetters, 0, auth.GroupManage)
	_ = handleGroup[*wire.GroupRedrive](wire.FeatureGroupDeadLetters, 0, auth.GroupManage)
	_ = handleGroup[*wire.GroupDescribe](wire.FeatureGroupAdmin, 0, auth.GroupConsume)
	_ = handleGroup[*wire.GroupSeek](wire.FeatureGroupAdmin, 0, auth.GroupManage)
	_ = handleGroup[*wire.GroupDelete](wire.FeatureGroupAdmin, 0, auth.GroupManage)
)

func handleGroup[M wire.ShardRequest](features wire.Features, featuresHi wire.FeaturesHi, action auth.Action) struct{} {
	return handle(TypedHandler[M]{
		Features: features, FeaturesHi: featuresHi, Action: action, needsLog: true,
		Serve: func(ctx context.Context, c *Call, m M) (wire.Message, error) {
			return c.svc.groups.Serve(ctx, c.Shard, m, c.Offer)
		},
	})
}

func groupPoll(ctx context.Context, c *Call, m *wire.GroupPoll) (wire.Message, error) {
	records, err := c.svc.groups.Poll(ctx, c.Shard, m, &groups.Client{
		Subject: c.subject, Connection: c.connOrder, Offer: c.Offer, Reserve: c.reserveBytes,
	})
	response := &wire.GroupRecords{RequestID: m.RequestID, Records: records}
	if m.Packed && !m.Metadata {
		response.Records, response.Packed = nil, wire.PackGroupRecords(records)
	}
	if c.Offer.FeaturesHi.Has(wire.FeatureHiGroupBatch) {
		response.Incarnation = c.Stream.GroupIncarnation
	}
	return response, err
}

// releaseClaims releases the records of a poll whose response cannot be sent. Otherwise the client's retries would use
// up the delivery attempts of records that the client never received, and turn those records into dead letters.
func (c *Call) releaseClaims(m *wire.GroupRecords) {
	poll, ok := c.request.(*wire.GroupPoll)
	if !ok {
		return
	}
	settle := &wire.GroupSettle{GroupRef: poll.GroupRef}
	add := func(r wire.GroupRecord) {
		settle.Ranges = append(settle.Ranges, wire.GroupRange{Action: wire.GroupActionRelease, Offset: r.Offset, Count: 1, Attempts: r.Attempts})
	}
	for _, r := range m.Records {
		add(r)
	}
	if wire.UnpackGroupRecords(m.Packed, add) != nil {
		return
	}
	release := *c
	release.handler, release.request, release.Target = Handlers[settle.MessageType()], settle, settle.Target()
	ctx, cancel := context.WithTimeout(c.session.conn.ctx, RequestTimeout)
	defer cancel()
	_, _ = release.route(ctx) // best effort: if this fails, the claims time out
}

// reserveBytes adds n bytes to the call's share of the request budgets, without waiting.
func (c *Call) reserveBytes(n int64) error {
	if !acquireAll(c.session.inFlightBudgets(), n, nil) {
		return c.svc.Overloaded("request_queue_full", "too many polls are in flight")
	}
	c.cost += n
	return nil
}
