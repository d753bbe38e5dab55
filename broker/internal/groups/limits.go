package groups

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	maxGroups        = 256 // groups per shard; creating more fails; must be the same on all replicas
	maxNameBytes     = 255
	maxConsumerBytes = 128
	// Per group: at maxOpen unacknowledged records, polls deliver no new ones. At maxDeadLetters, failed records are
	// redelivered instead. Beyond maxReclaims, the oldest entry of group.reclaims is dropped.
	maxOpen        = 10_000
	maxDeadLetters = 10_000
	maxReclaims    = 256

	defaultAttempts   = 5
	defaultVisibility = 30 * time.Second
	maxVisibility     = 12 * time.Hour

	maxPollRecords   = 1000
	maxPackedRecords = 3000
	maxPollBytes     = 4 << 20
)

func limitError(reason, format string, args ...any) *stream.Error {
	return &stream.Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

func invalidError(format string, args ...any) *stream.Error {
	return &stream.Error{Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal, Message: fmt.Sprintf(format, args...)}
}

func staleClaimError(offset uint64, retry wire.Retry) *stream.Error {
	return &stream.Error{Code: wire.CodeStaleClaim, Retry: retry, Message: fmt.Sprintf("the group has no such claim on offset %d", offset)}
}

func validateName(name string) error {
	if name == "" || len(name) > maxNameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return invalidError("a group name must have 1 to %d bytes of UTF-8 without control characters", maxNameBytes)
	}
	return nil
}

// clampMillis caps a requested visibility timeout or redelivery delay, in milliseconds, at maxVisibility.
func clampMillis(ms uint64) uint64 { return min(ms, uint64(maxVisibility.Milliseconds())) }
