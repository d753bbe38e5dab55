package service

import (
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// rejectsPublish reports whether st is a standby that cannot have stored p in the given shard or a later one. A demoted
// shard acknowledges the retry of a stored batch, whose publisher would otherwise repeat it in the other cluster.
func rejectsPublish(st *stream.Stream, p *Publish, shard uint32) bool {
	return st.Standby && (shard >= st.DemotedShards || !p.HasProducer)
}

// needsWritable reports whether the call can append records or create a group. Shards reject the other changes.
func (c *Call) needsWritable() bool {
	switch c.request.(type) {
	case *wire.GroupPoll, *wire.GroupSeek, *wire.GroupConfigure, *wire.KafkaOffsetCommit:
		return true
	}
	return c.handler.needsLog && (c.handler.Action == auth.StreamPublish || c.handler.Action == auth.StreamTrim)
}

// notCopiedError rejects an offset beyond a standby's end. A subscriber that comes from the source can have such an offset,
// and must wait until it is copied or a promotion skips it.
func notCopiedError() *stream.Error {
	return retryAfter(wire.CodeShardUnavailable, stream.ReasonNotReady, time.Second, "the standby has not copied the requested offset from its source yet")
}
