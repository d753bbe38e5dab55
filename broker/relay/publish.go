package relay

import (
	"errors"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// Publish implements stream.Place.
func (sh *shard) Publish(p *stream.Publish) {
	sh.touch()
	sh.fed.Publish(p)
}

// Propose implements stream.Proposer. It forwards the batch upstream unchanged.
func (sh *shard) Propose(_ *stream.Shard, p *stream.Publish) {
	sh.inFlight.Add(1)
	var f *client.Forward
	f = &client.Forward{
		Key: p.Key, Keyed: p.Keyed, Shard: p.Shard, Records: p.Records,
		Shards:     client.Shards{Count: p.PinnedShards, Routing: sh.stream.Routing},
		Exact:      p.ExactPin,
		Idempotent: p.HasProducer, Producer: p.Producer, Sequence: p.Sequence,
		Done: func(offset uint64, err error) {
			sh.touch()
			sh.inFlight.Add(-1)
			sh.countPublish(err)
			if _, unsupported := errors.AsType[*client.UnsupportedError](err); unsupported && p.Records.Meta.HasIDs() && !errors.Is(err, client.ErrOutcomeUnknown) {
				p.Done(stream.Result{Err: stream.MessageIDError(wire.CodeFeatureNotEnabled, "message IDs require the relay's upstream to be upgraded")})
				return
			}
			if err != nil {
				sh.stream.relay.logDenial(sh.stream.Name.Tenant, err)
				p.Done(stream.Result{Err: sh.stream.relay.publishError(err)})
				return
			}
			p.Done(stream.Result{Offset: offset, Duplicates: f.Duplicates.EncodeWithShards(f.DuplicateShards)})
		},
	}
	sh.forwarder.Send(f)
}

func (sh *shard) countPublish(err error) {
	result := metrics.RelayOK
	switch {
	case err == nil:
	case errors.Is(err, client.ErrOutcomeUnknown) && !isRefused(err):
		result = metrics.RelayUnknown
	default:
		result = metrics.RelayRefused
	}
	sh.stream.relay.cfg.Metrics.Relay.Publishes.With(result).Inc()
}

func isRefused(err error) bool {
	_, ok := errors.AsType[*client.RefusedError](err)
	return ok
}

func (r *Relay) publishError(err error) error {
	if e, ok := errors.AsType[*client.RefusedError](err); ok {
		return &stream.RefusedError{Reason: stream.Refusal(e.Reason), Expected: e.Expected}
	}
	if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == wire.ReasonShardsSealed {
		return &stream.RefusedError{Reason: stream.EpochSealed}
	}
	if unsupported, ok := errors.AsType[*client.UnsupportedError](err); ok && !errors.Is(err, client.ErrOutcomeUnknown) {
		return stream.MetadataError(wire.CodeFeatureNotEnabled, unsupported.What+" require the relay's upstream to be upgraded")
	}
	e := r.toStreamError(err)
	if errors.Is(err, client.ErrOutcomeUnknown) {
		e.Err = errors.Join(stream.ErrOutcomeUnknown, e.Err)
	}
	return e
}
