package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/internal/service"
)

const (
	// confirmationWait is how long a producer is expected to take to resend a batch that timed out.
	confirmationWait = 30 * time.Second
	// maxUnconfirmed limits the batches in unconfirmedBatches. The oldest is forgotten first.
	maxUnconfirmed = 64
)

// unconfirmedBatches are a connection's idempotent batches that got REQUEST_TIMED_OUT and may be stored. After a
// permanent error on any partition, librdkafka raises its epoch and sends such batches as new ones. Permanent errors
// are therefore postponed until the producer has resent them.
type unconfirmedBatches []unconfirmedBatch

type unconfirmedBatch struct {
	id service.SequencedBatch
	at time.Time
}

// report returns the code to send for a batch whose result has the given code. Call it in the order of the responses.
func (u *unconfirmedBatches) report(id service.SequencedBatch, code int16) int16 {
	if code == 0 && len(*u) == 0 {
		return code
	}
	timedOut := code == kerr.RequestTimedOut.Code
	if !timedOut && kerr.IsRetriable(kerr.ErrorForCode(code)) && code != kerr.CorruptMessage.Code { // only Java retries that
		return code
	}
	*u = slices.DeleteFunc(*u, func(b unconfirmedBatch) bool { return b.id == id || time.Since(b.at) >= confirmationWait })
	switch {
	case timedOut:
		*u = append((*u)[max(len(*u)+1-maxUnconfirmed, 0):], unconfirmedBatch{id, time.Now()})
	case code == 0 || code == kerr.DuplicateSequenceNumber.Code:
	case slices.ContainsFunc(*u, func(b unconfirmedBatch) bool {
		return b.id.Producer == id.Producer && b.id.ProducerEpoch == id.ProducerEpoch
	}):
		return kerr.NotEnoughReplicas.Code
	}
	return code
}
