package kafka

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/wire"
)

// configRouting selects the hash with which Felix's own clients choose a key's partition.
const configRouting = "felix.routing"

func (c *conn) checkRouting(r wire.Routing) error {
	if !r.IsKafka() {
		return nil
	}
	return c.svc.Capabilities.Require(capability.KafkaRouting)
}

// defaultRouting returns the routing of a new topic that specifies none. The broker's default is ignored until its
// format version is finalized, because applications would not start without their topics.
func (c *conn) defaultRouting(name catalog.Name) wire.Routing {
	if err := c.checkRouting(c.srv.cfg.DefaultRouting); err != nil {
		c.svc.Log.Warn("ignored kafka.default_routing; the new topic uses modulo permanently", slog.String("stream", name.String()), slog.Any("reason", err))
		return wire.RoutingModulo
	}
	return c.srv.cfg.DefaultRouting
}

// requestedRouting returns the routing of a new topic for a value of configRouting, which may be nil.
func (c *conn) requestedRouting(name catalog.Name, value *string) (r wire.Routing, _ error) {
	if value == nil {
		return c.defaultRouting(name), nil
	}
	if r.UnmarshalText([]byte(*value)) != nil {
		return r, errorf(kerr.InvalidConfig, "%s %q: must be modulo, jump_hash, murmur2 or crc32", configRouting, *value)
	}
	if err := c.checkRouting(r); err != nil {
		return r, errorf(kerr.PolicyViolation, "%s: %v", configRouting, err)
	}
	return r, nil
}
