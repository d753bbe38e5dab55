package replica

import (
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

var (
	// ErrNoShard means that the group has no such shard, or that this replica has not opened it yet.
	ErrNoShard = errors.New("replica: the group has no such shard")
	// ErrClosed means that the group is closed.
	ErrClosed    = errors.New("replica: the group is closed")
	errStateLost = errors.New("replica: the shard's state is missing or corrupt and must be fetched from another broker")
	// errMissingRecords means that a log ends before its shard's committed mark.
	errMissingRecords = errors.New("replica: records are missing and must be fetched from another broker")
)

// notLeaderError rejects a request that only the leader can handle. Nothing was written.
func notLeaderError(err error) *stream.Error {
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonMoving,
		Message: "another broker leads the shard, or leadership is changing", Err: errors.Join(stream.ErrNotLeader, err),
	}
}

// storageError rejects a publish because this broker's storage is failing.
func storageError(err error) *stream.Error {
	return &stream.Error{
		Code: wire.CodeStorage, Retry: wire.RetryAfter, RetryAfter: time.Second,
		Message: "the leader's storage is not accepting writes; nothing was written", Err: err,
	}
}

func overloadedError(message string, err error) *stream.Error {
	return &stream.Error{Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: 50 * time.Millisecond, Message: message, Err: err}
}

func tooLargeError(size, limit int) *stream.Error {
	return &stream.Error{
		Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal,
		Message: fmt.Sprintf("a publish to a Quorum stream is limited to %d bytes, got %d", limit, size),
	}
}

func unknownOutcomeError(err error) *stream.Error {
	return &stream.Error{
		Code: wire.CodeLeadershipLost, Retry: wire.RetryOutcomeUnknown,
		Message: "the write was sent to the replicas, but its commit is unconfirmed", Err: errors.Join(stream.ErrOutcomeUnknown, err),
	}
}

// publishError converts a proposal's error to the error that its publishers receive.
func publishError(err error) *stream.Error {
	switch {
	case errors.Is(err, quorum.ErrNotLeader), errors.Is(err, quorum.ErrClosed):
		return notLeaderError(err)
	case errors.Is(err, quorum.ErrStuck):
		return storageError(err)
	case errors.Is(err, quorum.ErrBusy):
		return overloadedError("too many writes are in flight to the replicas; nothing was written", err)
	case errors.Is(err, quorum.ErrTooLarge):
		return &stream.Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Message: "the publish exceeds the replication entry size limit", Err: err}
	}
	return unknownOutcomeError(err)
}

func changeError(op string, key ShardKey, err error) error {
	if errors.Is(err, quorum.ErrNotLeader) || errors.Is(err, quorum.ErrClosed) {
		err = errors.Join(stream.ErrNotLeader, err)
	}
	return fmt.Errorf("replica: %s shard %s: %w", op, key, err)
}
