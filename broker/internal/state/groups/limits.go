package groups

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	maxGroups        = 256 // groups per shard; creating more fails; must be the same on all replicas
	maxNameBytes     = 255
	maxConsumerBytes = 128
	// Per group: at maxOpen unacknowledged records, polls deliver no new ones. Records that wait for a retry count only
	// once the pages use maxRetryBytes. An ordered group also stops reading at maxOrderedOpen records, including all that
	// wait. Beyond maxReclaims, the oldest entry of group.reclaims is dropped.
	maxRetryBytes  = 8 << 20
	maxOpen        = 10_000
	maxOrderedOpen = 100_000
	maxReclaims    = 256
	// lowMemoryOpen replaces both limits on open records while the shard's state cannot grow by lowMemoryBytes.
	lowMemoryOpen  = 1000
	lowMemoryBytes = 64 << 10
	// maxControlSpans limits group.controls. Further control records count as lost if they are removed unread.
	maxControlSpans = 256
	// maxFrontierHeads limits the keys that a shard lists for another. It exceeds maxOpen, and grows with the retries
	// beyond that, so failing keys cannot fill it.
	maxFrontierHeads = 16_384
	// maxFrontierReadBytes limits the unread records that a shard reads for that list.
	maxFrontierReadBytes = 256 << 10

	// Per group: at maxDeadLetters, or at maxCopyBytes of record copies, failed records are redelivered instead. A record
	// larger than maxCopySize becomes a dead letter without a copy.
	maxDeadLetters = 10_000
	maxCopyBytes   = 64 << 20
	maxCopySize    = 8 << 20
	// Dead letters beyond these limits wait for the next commit.
	maxCommitDeadLetters = 1000
	maxCommitCopyBytes   = 4 << 20

	// maxDelayMS limits claims and delays to 12 hours.
	maxDelayMS = 12 * 60 * 60 * 1000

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

func notFoundError(name string) *stream.Error {
	return &stream.Error{
		Code: wire.CodeNotFound, Retry: wire.RetryFatal, Reason: wire.ReasonGroupNotFound, Message: fmt.Sprintf("consumer group %q not found", name),
	}
}

// sharedFormatError rejects a feature that requires format version 2 for a group that shardView.shared keeps in version 1.
func sharedFormatError() *stream.Error {
	return &stream.Error{
		Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal,
		Message: "the group has the format of an earlier release, because other deployments may share it; " +
			"when all of them are upgraded, convert it by setting a policy with 'felix group update'",
	}
}

func notReadyError(format string, args ...any) *stream.Error {
	return &stream.Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady, Message: fmt.Sprintf(format, args...)}
}

func storageError(err error) *stream.Error {
	return &stream.Error{Code: wire.CodeStorage, Retry: wire.RetryFatal, Message: err.Error()}
}

func validateName(name string) error {
	if name == "" || len(name) > maxNameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return invalidError("a group name must have 1 to %d bytes of UTF-8 without control characters", maxNameBytes)
	}
	return nil
}

// clampMillis caps a requested visibility timeout or redelivery delay, in milliseconds, at maxDelayMS.
func clampMillis(ms uint64) uint64 { return min(ms, maxDelayMS) }
