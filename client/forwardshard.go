package client

import "felix.dev/felix/broker/wire"

// errNoExplicitShard fails a batch instead of letting an older broker route it by its key.
var errNoExplicitShard = &Error{
	Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Reason: "explicit_shard",
	Message: "the upstream broker does not support publishing to an explicit shard",
}

// explicitPublish returns the JSON form of a batch, because the binary form cannot name a shard.
func (f *Forwarder) explicitPublish(b *Forward) wire.Message {
	var key []byte
	if b.Keyed {
		key = append([]byte{}, b.Key...)
	}
	to := f.client.streamRef(f.stream)
	if b.Idempotent {
		return &wire.PublishIdempotent{
			TenantID: to.TenantID, Namespace: to.Namespace, Stream: to.Stream, Records: b.Records, Key: key, Shard: b.Shard,
			RequestID: b.id, ProducerID: b.Producer, Sequence: b.Sequence,
		}
	}
	return &wire.PublishBatchJSON{
		TenantID: to.TenantID, Namespace: to.Namespace, Stream: to.Stream, Records: b.Records, Key: key, Shard: b.Shard,
		RequestID: &b.id, Ack: wire.AckPerBatch,
	}
}
