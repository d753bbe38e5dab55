package client

import (
	"errors"
	"strings"

	"felix.dev/felix/broker/wire"
)

// These errors identify the cause of a failure with errors.Is. Use errors.As with [Error] for the details.
//
// One failure can match several of them, and also ErrRetryable or ErrOutcomeUnknown. Before you repeat a write, test for
// ErrOutcomeUnknown first: an earlier attempt may have been stored, whatever ended the last one.
var (
	// ErrUnauthenticated means that the token is missing, invalid, expired or revoked.
	ErrUnauthenticated = errors.New("felix: unauthenticated")
	// ErrForbidden means that the token lacks a permission.
	ErrForbidden = errors.New("felix: forbidden")
	// ErrNotFound means that the stream or cache does not exist, or that a request needs a consumer group that does not
	// exist. A missing key is not an error.
	ErrNotFound = errors.New("felix: not found")
	// ErrInvalidRequest means that the request is malformed or does not apply, for example to a shard that does not exist.
	ErrInvalidRequest = errors.New("felix: invalid request")
	// ErrLimitExceeded means that the request exceeds a fixed limit or a tenant's limit.
	ErrLimitExceeded = errors.New("felix: limit exceeded")
	// ErrTooLarge means that a record, a batch, or a cache's key or value exceeds its size limit.
	ErrTooLarge = errors.New("felix: too large")
	// ErrOverloaded means that the broker has no capacity for the request now. Error.RetryAfter may suggest a delay.
	ErrOverloaded = errors.New("felix: overloaded")
	// ErrFull means that a stream or cache has reached its size limit and rejects new data.
	ErrFull = errors.New("felix: the stream or cache is full")
	// ErrUnavailable means that no broker could be reached, or that none can serve the shard now.
	ErrUnavailable = errors.New("felix: unavailable")
	// ErrUnsupported means that the broker lacks a feature, or that the feature needs a finalized upgrade.
	ErrUnsupported = errors.New("felix: unsupported")
	// ErrStaleClaim means that a consumer's claim on a record has ended, so another consumer may receive the record.
	ErrStaleClaim = errors.New("felix: stale claim")
	// ErrConflict means that the condition of a conditional write did not hold. Nothing was written.
	ErrConflict = errors.New("felix: condition failed")
	// ErrStandby means that the stream is a read-only copy of a stream in another cluster. It rejects writes and consumer
	// groups until it is promoted.
	ErrStandby = errors.New("felix: the stream is a standby")
	// ErrTooOld means that the requested offset is no longer retained. CursorError.Available is the oldest offset.
	ErrTooOld = errors.New("felix: the offset is no longer retained")
	// ErrInFuture means that the requested offset is past the end of the shard. CursorError.Available is the end offset.
	ErrInFuture = errors.New("felix: the offset is past the end of the shard")
)

var sentinelByCode = map[wire.Code]error{
	wire.CodeUnauthenticated:   ErrUnauthenticated,
	wire.CodeRevoked:           ErrUnauthenticated,
	wire.CodeForbidden:         ErrForbidden,
	wire.CodeNotFound:          ErrNotFound,
	wire.CodeInvalidRequest:    ErrInvalidRequest,
	wire.CodeLimitExceeded:     ErrLimitExceeded,
	wire.CodeOverloaded:        ErrOverloaded,
	wire.CodeShardUnavailable:  ErrUnavailable,
	wire.CodeNotLeader:         ErrUnavailable,
	wire.CodeDraining:          ErrUnavailable,
	wire.CodeFeatureNotEnabled: ErrUnsupported,
	wire.CodeStaleClaim:        ErrStaleClaim,
}

const reasonStandby = "standby"

var sentinelByReason = map[string]error{
	reasonStandby:                 ErrStandby,
	wire.ReasonTooLarge:           ErrTooLarge,
	wire.ReasonCacheKeyTooLarge:   ErrTooLarge,
	wire.ReasonCacheValueTooLarge: ErrTooLarge,
	ReasonStreamFull:              ErrFull,
	wire.ReasonCacheFull:          ErrFull,
}

// hasCause reports whether target is the sentinel of e's code or reason.
func (e *Error) hasCause(target error) bool {
	if e.Code == 0 && e.Err != nil { // a client-side timeout or lost connection
		return target == ErrUnavailable //nolint:errorlint // errors.Is walks the chain
	}
	return target != nil && (target == sentinelByCode[e.Code] || target == sentinelByReason[e.Reason]) //nolint:errorlint // as above
}

// retriesError is the error that ended a publisher's retries. It quotes the error of one attempt, but does not wrap it,
// because that retry class does not apply to an unknown outcome.
type retriesError struct {
	err       error
	label     string
	attempt   error
	rejection *Error // if set, its sentinels also match
}

// afterRejection adds the broker's last rejection to err. It returns err if rejection is nil.
func afterRejection(err error, rejection *Error) error {
	if rejection == nil {
		return err
	}
	return &retriesError{err, "last response", rejection, rejection}
}

func (e *retriesError) Error() string {
	text, last := e.err.Error(), e.attempt.Error()
	if strings.Contains(text, last) {
		return text
	}
	return text + "; " + e.label + ": " + last
}

func (e *retriesError) Unwrap() error { return e.err }

func (e *retriesError) Is(target error) bool {
	return e.rejection != nil && e.rejection.hasCause(target)
}

// quotesAttempt reports whether the text of err has a broker's rejection of one attempt, which can state that nothing
// was written.
func quotesAttempt(err error) bool {
	if r, ok := errors.AsType[*retriesError](err); ok {
		return quotesAttempt(r.attempt) || quotesAttempt(r.err)
	}
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code != 0 && e.Retry != wire.RetryOutcomeUnknown
}

// Is reports whether target is ErrUnsupported, which every UnsupportedError matches.
func (e *UnsupportedError) Is(target error) bool { return target == ErrUnsupported }

// Is reports whether target is ErrConflict, which every OffsetMismatchError matches.
func (e *OffsetMismatchError) Is(target error) bool { return target == ErrConflict }

// Is reports whether target is ErrConflict, which every CacheConflictError matches.
func (e *CacheConflictError) Is(target error) bool { return target == ErrConflict }
