package client

import (
	"fmt"

	"felix.dev/felix/broker/wire"
)

// withShard adds the batch's shard to the message of an error for an unavailable shard or a missing acknowledgement.
// It returns err unchanged for other errors, or if only the broker knows the shard of the batch's key.
func (b *batch) withShard(err error) error {
	e, ok := err.(*Error) //nolint:errorlint // a copy of a wrapped error would lose the errors around it
	if !ok || e.Code != wire.CodeShardUnavailable && e.Code != wire.CodeUnacknowledged {
		return err
	}
	if b.keyed && b.shards.Count == 0 {
		return err
	}
	shard := wire.ShardOf(b.key, b.keyed, b.shards.Count, b.shards.Routing)
	named := *e // batches of other shards can fail with the same error
	named.Message = fmt.Sprintf("publish to shard %d: %s", shard, e.Message)
	return &named
}

// unsentError returns the error for a batch that timed out before it was sent. lastFailure may be nil.
func unsentError(timeout, lastFailure error) error {
	cause := timeout
	if lastFailure != nil {
		cause = fmt.Errorf("%w; last failure: %w", timeout, lastFailure)
	}
	return &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Message: "the records could not be sent", Err: cause}
}
