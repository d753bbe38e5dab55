package kafka

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// codedError is an error with the Kafka code that reports it.
type codedError struct {
	code    *kerr.Error
	message string
	// upstreamDenial is set if the cause is a permission that a relay lacks.
	upstreamDenial bool
}

func (e *codedError) Error() string { return e.message }

func errorf(code *kerr.Error, format string, args ...any) *codedError {
	return &codedError{code: code, message: service.Truncate(fmt.Sprintf(format, args...), service.MaxErrorText)}
}

// topicError converts the error of an operation on a topic or partition. Transient errors get the code in the retry
// parameter, because clients retry different codes for each request.
func topicError(err error, retry *kerr.Error) *codedError {
	if e, ok := errors.AsType[*codedError](err); ok {
		return e
	}
	if _, ok := errors.AsType[*stream.CursorError](err); ok {
		return errorf(kerr.OffsetOutOfRange, "%v", err)
	}
	e, code := service.AsError(err), retry
	switch {
	case isDenied(e):
		code = kerr.TopicAuthorizationFailed
	case e.Code == wire.CodeNotFound || e.Reason == wire.ReasonUnknownShard:
		code = kerr.UnknownTopicOrPartition
	case e.Retry != wire.RetryFatal:
	case e.Reason == stream.ReasonStandby:
		code = kerr.PolicyViolation
	case e.Code == wire.CodeInvalidRequest:
		code = kerr.InvalidRequest
	case e.Code == wire.CodeLimitExceeded || e.Code == wire.CodeFeatureNotEnabled:
		code = kerr.PolicyViolation
	default:
		code = kerr.UnknownServerError
	}
	coded := errorf(code, "%s", e.Message)
	coded.upstreamDenial = e.IsUpstreamDenial()
	return coded
}

// isDenied reports whether the client, or a relay between it and the shard, lacks a permission. A relay's rejected token
// does not count, because the relay may be about to load a new one.
func isDenied(e *stream.Error) bool {
	return e.Code == wire.CodeForbidden || e.Code == wire.CodeUnauthenticated || e.IsUpstreamDenial()
}

func isOutOfRange(err error) bool {
	return err != nil && errors.Is(topicError(err, kerr.NotLeaderForPartition).code, kerr.OffsetOutOfRange)
}

// readErrorCode returns the code for a partition of a Fetch or ListOffsets response. Those cannot carry a message, so it
// logs the permanent errors, except an offset that is out of range.
func (c *conn) readErrorCode(topic string, err error) int16 {
	e := topicError(err, kerr.NotLeaderForPartition)
	if !e.code.Retriable && e.code != kerr.OffsetOutOfRange {
		c.logRejection(kmsg.Key(c.header.key), e, slog.String("topic", topic))
	}
	return consumerCode(e.code, err).Code
}

// consumerCode replaces the POLICY_VIOLATION of a limit, which would end a Java consumer. Java, librdkafka and franz-go
// retry NOT_LEADER_OR_FOLLOWER silently.
func consumerCode(code *kerr.Error, cause error) *kerr.Error {
	if code == kerr.PolicyViolation && service.AsError(cause).Code == wire.CodeLimitExceeded {
		return kerr.NotLeaderForPartition
	}
	return code
}
