package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func failure(code wire.Code) error { return service.Errorf(code, "%s", code) }

// The comments describe what the Java client, librdkafka and franz-go do next.
func TestProduceErrorCodes(t *testing.T) {
	t.Parallel()
	for want, causes := range map[*kerr.Error][]error{
		// All refresh their metadata and resend. librdkafka does so even with retries=0, so nothing may have been stored.
		kerr.NotLeaderForPartition:   {failure(wire.CodeNotLeader), failure(wire.CodeShardUnavailable), service.DrainingError()},
		kerr.UnknownTopicOrPartition: {failure(wire.CodeNotFound), &stream.Error{Code: wire.CodeShardUnavailable, Reason: wire.ReasonUnknownShard}},
		// All resend in the same epoch, and assume that nothing was stored.
		kerr.NotEnoughReplicas: {
			failure(wire.CodeOverloaded), failure(wire.CodeUnauthenticated), &stream.RefusedError{Reason: stream.UnknownProducer},
			&stream.Error{Code: wire.CodeStorage, Retry: wire.RetryAfter}, &stream.Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryAfter},
		},
		// All resend, and allow for a stored batch.
		kerr.RequestTimedOut: {
			failure(wire.CodeQuorumTimeout), failure(wire.CodeLeadershipLost), failure(wire.CodeUnacknowledged), failure(wire.CodeStorage),
			failure(wire.CodeInternal), stream.ErrOutcomeUnknown,
		},
		// All report success.
		kerr.DuplicateSequenceNumber: {&stream.RefusedError{Reason: stream.SequenceExpired}},
		// All stop or continue in a new epoch, in which a stored batch would be stored again.
		kerr.OutOfOrderSequenceNumber: {&stream.RefusedError{Reason: stream.SequenceGap}},
		kerr.InvalidProducerEpoch:     {&stream.RefusedError{Reason: stream.StaleEpoch}},
		// Java splits the batch and resends it. The others fail it.
		kerr.MessageTooLarge: {errBatchTooLarge, failure(wire.CodeLimitExceeded), &stream.Error{Code: wire.CodeInvalidRequest, Reason: wire.ReasonTooLarge}},
		// All fail the batch.
		kerr.InvalidRecord:            {failure(wire.CodeInvalidRequest), failure(wire.CodeFeatureNotEnabled), stream.MetadataError(wire.CodeLimitExceeded, "headers")},
		kerr.TopicAuthorizationFailed: {failure(wire.CodeForbidden)},
		kerr.PolicyViolation:          {stream.StandbyError()},
		kerr.UnknownServerError:       {stream.LostShardError()},
		// None retries this code, which is also the only error of InitProducerID.
		kerr.TransactionalIDAuthorizationFailed: {errNoTransactions},
	} {
		for _, cause := range causes {
			if got := produceError(cause).code; got != want {
				t.Errorf("Produce code for %q: got %s, want %s", cause, got.Message, want.Message)
			}
		}
	}
}

func TestCodesThatRaiseTheEpochWaitForUnconfirmedBatches(t *testing.T) {
	t.Parallel()
	for code, want := range map[*kerr.Error]*kerr.Error{
		kerr.CorruptMessage: kerr.NotEnoughReplicas, kerr.MessageTooLarge: kerr.NotEnoughReplicas, kerr.NotLeaderForPartition: kerr.NotLeaderForPartition,
	} {
		var u unconfirmedBatches
		u.report(service.SequencedBatch{Shard: 0}, kerr.RequestTimedOut.Code)
		if got := u.report(service.SequencedBatch{Shard: 1}, code.Code); got != want.Code {
			t.Errorf("report %s after a timeout: got %v, want %s", code.Message, kerr.ErrorForCode(got), want.Message)
		}
	}
}

// fourPartitions is a catalog in which every topic has four partitions.
type fourPartitions struct{ Topics }

func (fourPartitions) Get(context.Context, catalog.Name) (*catalog.Entry, error) {
	return &catalog.Entry{Spec: catalog.StreamSpec{Shards: 4}}, nil
}

func TestAdminErrorCodes(t *testing.T) {
	t.Parallel()
	growTo := func(shards uint32, err error) error {
		return updateError(t.Context(), fourPartitions{}, catalog.Name{}, &shards, err)
	}
	for want, causes := range map[*kerr.Error][]error{
		kerr.TopicAlreadyExists:       {catalog.ErrExists, catalog.ErrDeleting},
		kerr.UnknownTopicOrPartition:  {catalog.ErrNotFound, failure(wire.CodeNotFound), growTo(5, catalog.ErrDeleting)},
		kerr.InvalidPartitions:        {growTo(4, catalog.ErrConflict), growTo(3, &catalog.InvalidError{})},
		kerr.InvalidConfig:            {growTo(5, &catalog.InvalidError{})},
		kerr.PolicyViolation:          {catalog.ErrLimit, growTo(5, catalog.ErrStandby), growTo(5, catalog.ErrConflict), failure(wire.CodeFeatureNotEnabled)},
		kerr.TopicAuthorizationFailed: {failure(wire.CodeForbidden)},
		kerr.RequestTimedOut: {
			catalog.ErrImporting, catalog.ErrStale, context.DeadlineExceeded, failure(wire.CodeUnauthenticated), growTo(4, failure(wire.CodeShardUnavailable)),
		},
	} {
		for _, cause := range causes {
			if got, message := adminResult(cause); got != want.Code || *message == "internal error" {
				t.Errorf("admin result for %q: got %v and %q, want %s and the cause", cause, kerr.ErrorForCode(got), *message, want.Message)
			}
		}
	}
}
