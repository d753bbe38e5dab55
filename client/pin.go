package client

import (
	"time"

	"felix.dev/felix/broker/wire"
)

// A batch contains records with different keys but is sent under the first one, so it is only valid for the shard
// count that it was built with. Pinning that count makes the broker select the same shard on every attempt, which is
// also where an idempotent batch is deduplicated.

// pinner tracks the shard count that is pinned on one QUIC stream.
type pinner struct {
	supported bool
	pinned    Shards
}

// appendPin appends a pin_shards message if the next batch needs one.
func (p *pinner) appendPin(out []byte, tenant string, s Stream, to Shards) []byte {
	if to == p.pinned || !p.supported {
		return out
	}
	p.pinned = to
	return wire.AppendMessage(out, &wire.PinShards{
		TenantID: tenant, Namespace: s.Namespace, Stream: s.Name, Shards: to.Count, Routing: to.Routing,
	})
}

// extends reports whether s equals earlier or can result from adding shards to it.
func (s Shards) extends(earlier Shards) bool {
	return s.Routing == earlier.Routing && s.Count >= earlier.Count
}

// shardsChanged handles a broker's notice. The lock is held.
func (p *Publisher) shardsChanged(to Shards) {
	switch {
	case p.routing == nil || p.routing.Shards == to:
	case to.extends(p.routing.Shards):
		r := &routing{Shards: to, known: true, asked: time.Now()}
		p.client.routes.store(p.stream, r)
		p.useRouting(r)
	default: // either the stream was recreated or the notice is out of date
		p.lookUpRouting(0)
	}
}

// checkMismatch makes an error final if the batch was built for a stream that has since been recreated with other
// shards. The lock is held.
func (p *Publisher) checkMismatch(b *batch, failed *Error) {
	switch {
	case failed == nil || failed.Reason != wire.ReasonShardsMismatch || p.routing == nil:
	case p.routing.extends(b.shards):
		p.lookUpRouting(0)
	case p.cfg.resends():
		failed.Retry = wire.RetryFatal
	}
}
