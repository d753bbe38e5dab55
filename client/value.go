package client

import (
	"context"
	"errors"
	"io"
)

// Value returns the newest retained record of a key, with its metadata, from whichever shard has it. The found result is
// false if the key has no record, or if the newest is a tombstone. It needs permission to subscribe to that key only.
// An older broker causes an *UnsupportedError. To read many keys, or one key often, use OpenTable.
func (c *Client) Value(ctx context.Context, s Stream, key []byte) (e ShardEvent, found bool, err error) {
	// With LatestPerKey, a relay confirms that it has every acknowledged write.
	cfg := SubscribeConfig{Start: Last(1), Keys: Keys(string(key)), Metadata: true, EndOnRecreated: true, LatestPerKey: true}
	sub, err := c.SubscribeAll(ctx, s, StreamConfig{SubscribeConfig: cfg, ToEnd: true})
	if err != nil {
		return ShardEvent{}, false, err
	}
	defer func() { _ = sub.Close() }() // StreamSubscription.Close always returns nil
	for {
		switch next, err := sub.Next(ctx); {
		case err == nil: // records that were published during the search follow the one that it found
			e, found = next, !next.Metadata.Tombstone()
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
