package desired

import (
	"fmt"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// defaultFlushDelay is what the API server writes into each object: whoever has it has not asked for anything.
const defaultFlushDelay = 200 * time.Microsecond

// minFlushDelay is the shortest delay that brokers accept.
const minFlushDelay = time.Millisecond

// unsupported returns the settings that the API accepts but the brokers do not honour.
func unsupported(b *v1alpha1.FelixBroker) []Problem {
	_, problems := oidcIssuers(b)
	not := func(field, format string, args ...any) {
		problems = append(problems, Problem{
			Condition: v1alpha1.ConditionSupported, Field: "spec." + field,
			Reason: v1alpha1.ReasonNotSupported, Message: fmt.Sprintf(format, args...),
		})
	}
	s := &b.Spec
	if b.IsRelay() && s.Delivery.SubscriberQueue.OnFull == v1alpha1.QueueBlock {
		not("delivery.subscriberQueue.onFull", "Block cannot be a relay's default policy, so DropNew is used; streams that use Block upstream still apply backpressure through relays")
	}
	if d := s.Delivery.FanoutBatch.FlushDelay; d != nil && d.Duration > 0 && d.Duration < minFlushDelay && d.Duration != defaultFlushDelay {
		not("delivery.fanoutBatch.flushDelay", "the value %s has no effect because brokers cannot wait for less than %s", d.Duration, minFlushDelay)
	}
	if size := v1alpha1.Bytes(s.Delivery.FanoutBatch.MaxBytes); size > maxBatchBytes {
		not("delivery.fanoutBatch.maxBytes", "reduced to %d bytes so that a batch fits in one frame", maxBatchBytes)
	}
	return problems
}
