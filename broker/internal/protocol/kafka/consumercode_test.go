package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestConsumersGetCodesThatJavaHandles(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		cause error
		want  *kerr.Error
	}{
		{service.Errorf(wire.CodeLimitExceeded, "upstream limit"), kerr.NotLeaderForPartition},
		{errReaderLimit, kerr.NotLeaderForPartition},
		{context.DeadlineExceeded, kerr.NotLeaderForPartition},
		{service.DrainingError(), kerr.NotLeaderForPartition},
		{&stream.Error{Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Message: "old upstream"}, kerr.PolicyViolation},
		{stream.LostShardError(), kerr.UnknownServerError},
		{service.Errorf(wire.CodeNotFound, "deleted"), kerr.UnknownTopicOrPartition},
		{service.Errorf(wire.CodeForbidden, "denied"), kerr.TopicAuthorizationFailed},
		{errOutOfRange, kerr.OffsetOutOfRange},
	} {
		if got := consumerCode(topicError(tc.cause, kerr.NotLeaderForPartition).code, tc.cause); got != tc.want {
			t.Errorf("code for %q: got %v, want %v", tc.cause, got, tc.want)
		}
	}
}
