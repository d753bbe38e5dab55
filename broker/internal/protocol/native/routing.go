package native

import (
	"fmt"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// checkRouting returns an error if the client would reject a message with the routing as malformed.
func (s *session) checkRouting(name stream.Name, r wire.Routing) *stream.Error {
	if !r.IsKafka() || s.Offer.FeaturesHi.Has(wire.FeatureHiKafkaRouting) {
		return nil
	}
	return &stream.Error{
		Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal,
		Message: fmt.Sprintf("stream %s has the routing %s, which this client or its relay does not support; upgrade it, or use a Kafka or HTTP client", name, r),
	}
}
