package native

import (
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

// handler serves one type of request on its stream's read loop. An error ends the stream.
type handler struct {
	serve  func(*session, wire.Message) error
	oneWay bool // whether the request is also valid on a unidirectional stream
}

// handlers maps the message type of each request that can follow auth to its handler.
var handlers = map[string]handler{}

// The feature bits that every broker advertises. The init function adds the bits of the shard requests.
var (
	features = wire.ClusterFeatures | wire.IdempotentFeatures | wire.FeaturePublishPipeline | wire.FeatureStreamPublishWindow |
		wire.FeatureAckOnCommit | wire.FeatureSubscribeQueue | wire.FeatureCacheShards | wire.FeatureCacheWatch | wire.FeatureCacheWatchRetained
	featuresHi = wire.FeatureHiStreamDeleted | wire.FeatureHiPublishWidth | wire.FeatureHiExplicitShard | wire.FeatureHiResharding |
		wire.FeatureHiMultiplex | wire.FeatureHiFollow | wire.FeatureHiMessageIDs | wire.FeatureHiPublisherEpoch
)

func init() {
	const oneWay, twoWay = true, false
	handle(oneWay, (*session).publishJSON)
	handle(oneWay, (*session).publishBatchJSON)
	handle(oneWay, (*session).publishIdempotent)
	handle(oneWay, (*session).publishWidth)
	handle(oneWay, (*session).pinShards)
	handle(oneWay, (*session).publisherEpoch)
	handle(twoWay, (*session).producerInit)
	handle(twoWay, (*session).subscribe)
	handle(twoWay, (*session).cacheWatch)
	handle(twoWay, (*session).topology)
	handle(twoWay, (*session).streamShards)
	handle(twoWay, (*session).cacheShards)
	handle(twoWay, (*session).shardOwners)
	handle(twoWay, (*session).shardInspect)
	handle(twoWay, (*session).subscriptionsList)
	handle(twoWay, (*session).multiplex)
	handle(twoWay, func(s *session, m *wire.Extension) error { return s.unsupported(m) })
	for name, h := range service.Handlers {
		features, featuresHi = features|h.Features, featuresHi|h.FeaturesHi
		handlers[name] = handler{serve: func(s *session, m wire.Message) error { return s.serveCall(h, service.As[wire.ShardRequest](m)) }}
	}
}

func handle[M wire.Message](oneWay bool, serve func(*session, M) error) {
	var m M
	handlers[m.MessageType()] = handler{func(s *session, m wire.Message) error { return serve(s, service.As[M](m)) }, oneWay}
}

func (s *session) dispatch(m wire.Message) error {
	h, ok := handlers[m.MessageType()]
	switch _, unknown := m.(*wire.Unknown); {
	case s.out == nil && !h.oneWay:
		return fatal(wire.CodeInvalidRequest, "%s requires a bidirectional stream", m.MessageType())
	case unknown:
		return s.unsupported(m)
	case !ok:
		return fatal(wire.CodeInvalidRequest, "clients must not send %s", m.MessageType())
	}
	return h.serve(s, m)
}

// unsupported rejects a request that this broker does not serve. It ends the stream if the client is too old to
// understand an "unsupported" response.
func (s *session) unsupported(m wire.Message) error {
	if s.Offer.Features.Has(wire.FeatureUnsupported) {
		return s.respond(wire.UnsupportedFor(m), nil)
	}
	return fatal(wire.CodeInvalidRequest, "unknown request %q", service.Truncate(m.MessageType(), 64))
}
