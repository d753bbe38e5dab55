package client

import (
	"context"
	"hash/maphash"
	"strings"

	"felix.dev/felix/broker/wire"
)

// Prefixes of the incarnations of restored streams and of Postgres streams.
const (
	restoredPrefix = "restored@"
	postgresPrefix = "postgres@"
)

// fingerprintBytes limits how much of a payload is hashed, because every batch is fingerprinted.
const fingerprintBytes = 1024

var fingerprintSeed = maphash.MakeSeed()

// fingerprint identifies a record that a subscription has received. The zero value identifies none.
type fingerprint struct {
	offset, sum uint64
	size        int
}

func fingerprintOf(offset uint64, payload []byte) fingerprint {
	return fingerprint{offset, maphash.Bytes(fingerprintSeed, payload[:min(len(payload), fingerprintBytes)]), len(payload)}
}

// historyDiffers reports whether the new incarnation that a reads has other records below the position than those that
// the subscription has read.
func (s *Subscription) historyDiffers(ctx context.Context, a *attachment) (bool, error) {
	switch {
	case a.firstOffset >= s.Position():
		return false, nil
	case strings.HasPrefix(a.incarnation, postgresPrefix): // the database retains the records of a recreated stream
		return !strings.HasPrefix(s.Incarnation(), postgresPrefix), nil
	case !isRestored(a.incarnation):
		return true, nil
	case s.dec.recent == fingerprint{}:
		return false, nil
	}
	// A restore preserves offsets, but the backup may be of another stream that had this name.
	want := s.dec.recent
	events, _, err := s.client.Read(ctx, s.target.stream, ReadConfig{Shard: s.target.shard, Keys: s.target.keys, From: want.offset, End: want.offset + 1})
	switch {
	case isA[*CursorError](err): // the backup lacks the offset, so there is nothing to compare
		return false, nil
	case err != nil:
		return false, err
	case len(events) == 0 && a.startOffset != s.Position(): // the position was lost too
		return false, nil
	case len(events) == 0: // otherwise only compaction explains the missing record
		d, err := s.client.describe(ctx, &wire.StreamShards{Namespace: s.target.stream.Namespace, Stream: s.target.stream.Name, Details: true})
		return d.Details == nil || !d.Details.Compacted, err
	}
	return fingerprintOf(events[0].Offset, events[0].Payload) != want, nil
}
