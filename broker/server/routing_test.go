package server

import (
	"testing"

	"felix.dev/felix/broker/wire"
)

func TestKafkaRoutingIsNotSentToEarlierClients(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := start(t, nil)
		h.memory("s", 2, nil).Routing = wire.RoutingMurmur2
		k := h.dial().authed()
		k.send(&wire.StreamShards{TenantID: testTenant, Namespace: "default", Stream: "s"})
		k.wantError(wire.CodeInvalidRequest)
		k.alive()
		k.send(&wire.PinShards{TenantID: testTenant, Namespace: "default", Stream: "s", Shards: 2})
		k.wantError(wire.CodeInvalidRequest)
	})
}

func TestDefaultRoutingIsValidated(t *testing.T) {
	for name, want := range map[string]bool{"": true, "modulo": true, "crc32": true, "CRC32": false} {
		if err := (&Kafka{Listen: ":9092", DefaultRouting: name}).validate(); (err == nil) != want {
			t.Errorf("validate kafka.default_routing %q: got %v, want valid: %t", name, err, want)
		}
	}
}
