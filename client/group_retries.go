package client

import (
	"context"
	"iter"
	"time"

	"felix.dev/felix/broker/wire"
)

// PendingRetry describes an unfinished record that has failed, or whose claim has expired.
type PendingRetry struct {
	Shard  uint32
	Offset uint64
	Key    []byte
	// Failures counts the failed attempts. At MaxAttempts, the record becomes a dead letter.
	Failures, MaxAttempts uint32
	// LastError is the first 256 bytes of the last error that a consumer reported. Escape it before you display it.
	LastError string
	// Claimed reports that a consumer holds the record now.
	Claimed bool
	// NextAttempt is when the record's delay ends. It is zero if the record is claimed or due.
	NextAttempt time.Time
	// Waiting counts the records that an ordered group has read and that wait behind this record.
	Waiting uint32
	// Suspect reports that the record may have crashed a consumer. Consume isolates such a record: for a limited time, it
	// starts no other handler.
	Suspect bool
}

// ReadRetries yields a shard's pending retries in offset order, and ends after an error. It fails with an
// UnsupportedError or with code feature_not_enabled if the broker does not apply group policies.
func (g *Group) ReadRetries(ctx context.Context, shard uint32) iter.Seq2[PendingRetry, error] {
	return func(yield func(PendingRetry, error) bool) {
		for from := new(uint64); from != nil; {
			page, err := call[*wire.GroupRetryPage](ctx, g.client, &wire.GroupRetryRead{GroupRef: g.ref(shard), From: *from})
			if isA[*UnsupportedError](err) {
				err = &UnsupportedError{What: "listing a group's retries"}
			}
			if err != nil {
				yield(PendingRetry{}, err)
				return
			}
			for _, r := range page.Retries {
				retry := PendingRetry{
					Shard: shard, Offset: r.Offset, Key: r.Key, Failures: r.Failures, MaxAttempts: r.MaxAttempts,
					LastError: r.Reason, Claimed: r.Claimed, Waiting: r.Waiting, Suspect: r.Suspect,
				}
				if r.RetryMicros != 0 {
					retry.NextAttempt = time.UnixMicro(r.RetryMicros)
				}
				if !yield(retry, nil) {
					return
				}
			}
			from = page.Next
		}
	}
}
