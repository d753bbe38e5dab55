package simcluster

import (
	"net/netip"

	"felix.dev/felix/broker"
)

// WithKafka gives a broker or relay a Kafka listener without TLS. Its port is derived from the client port, so that no
// other address changes.
func WithKafka(cfg *broker.Config) {
	addr := netip.MustParseAddrPort(cfg.Listen)
	cfg.Kafka = &broker.Kafka{Listen: netip.AddrPortFrom(addr.Addr(), addr.Port()-10000).String(), Plaintext: true}
}
