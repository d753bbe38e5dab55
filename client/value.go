package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"felix.dev/felix/broker/wire"
)

// Value returns the newest retained record of a key, with its metadata, from whichever shard has it. The found result is
// false if the key has no record, or if the newest is a tombstone. It needs permission to subscribe to that key only.
// A broker before release 0.5.0 causes an *UnsupportedError. To follow the changes of keys, use OpenTable.
//
// It fails with a retryable *Error after about Config.RequestTimeout if a shard is unavailable, is still building its key
// index, or is on a standby whose first copy is incomplete.
func (c *Client) Value(ctx context.Context, s Stream, key []byte) (e ShardEvent, found bool, err error) {
	if err := cmp.Or(s.validate(), checkSelection(Keys(string(key)), 1)); err != nil {
		return ShardEvent{}, false, err
	}
	result, err := call[*wire.ValueResult](ctx, c, &wire.ValueGet{StreamRef: c.streamRef(s), Key: key})
	switch {
	case isA[*UnsupportedError](err), codeOf(err) == wire.CodeFeatureNotEnabled:
		return c.subscribeToValue(ctx, s, key)
	case err != nil, result.Record == nil, result.Record.Null:
		return ShardEvent{}, false, err
	}
	r := result.Record
	return ShardEvent{Event{Offset: r.Offset, HasOffset: true, Payload: r.Payload, Metadata: NewMetadata(r.Attributes())}, result.Shard}, true, nil
}

// subscribeToValue implements Value if a broker or relay of release 0.5.0 takes part.
func (c *Client) subscribeToValue(ctx context.Context, s Stream, key []byte) (e ShardEvent, found bool, err error) {
	// With LatestPerKey, a relay confirms that it has every acknowledged write.
	cfg := SubscribeConfig{
		Start: Last(1), Keys: Keys(string(key)), Metadata: true, EndOnRecreated: true, LatestPerKey: true, ResumeTimeout: c.cfg.RequestTimeout,
	}
	sub, err := c.SubscribeAll(ctx, s, StreamConfig{SubscribeConfig: cfg, ToEnd: true})
	if err != nil {
		return ShardEvent{}, false, err
	}
	defer func() { _ = sub.Close() }() // StreamSubscription.Close always returns nil
	reading, cancel := context.WithTimeout(ctx, c.cfg.RequestTimeout)
	defer cancel()
	for {
		switch next, err := sub.Next(reading); {
		case err == nil: // records that were published during the search follow the one that it found
			e, found = next, !next.Metadata.Tombstone()
		case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
			return ShardEvent{}, false, &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Message: fmt.Sprintf(
				"read a value of stream %s: a shard has not delivered its records within %v; it is unavailable, or a standby has not copied them yet", s, c.cfg.RequestTimeout)}
		case !errors.Is(err, ErrEndReached):
			return ShardEvent{}, false, deletedAsNotFound(s, err)
		case !found:
			return ShardEvent{}, false, nil
		default:
			return e, true, nil
		}
	}
}

// deletedAsNotFound replaces the io.EOF that ends a subscription to a deleted stream.
func deletedAsNotFound(s Stream, err error) error {
	if err == io.EOF { //nolint:errorlint // a wrapped EOF is not the clean end
		return s.notFoundError()
	}
	return err
}
