package desired

import (
	"fmt"

	"felix.dev/felix/api/v1alpha1"
)

// unsupportedSettings returns a problem for each OIDC, delivery, mirror or Job setting that the CRD accepts but is not applied.
func unsupportedSettings(b *v1alpha1.FelixBroker) []Problem {
	_, problems := oidcIssuers(b)
	report := func(field, format string, args ...any) {
		problems = append(problems, Problem{
			Condition: v1alpha1.ConditionSupported, Field: "spec." + field,
			Reason: v1alpha1.ReasonNotSupported, Message: fmt.Sprintf(format, args...),
		})
	}
	s := &b.Spec
	if b.IsRelay() && s.Delivery.SubscriberQueue.OnFull == v1alpha1.QueueBlock {
		report("delivery.subscriberQueue.onFull", "Block cannot be a relay's default policy, so DropNew is used; streams that use Block upstream still apply backpressure through relays")
	}
	if size := v1alpha1.Bytes(s.Delivery.FanoutBatch.MaxBytes); size > maxBatchBytes {
		report("delivery.fanoutBatch.maxBytes", "reduced to %d bytes so that a batch fits in one frame", maxBatchBytes)
	}
	if _, invalid := mirrorRanges(b); len(invalid) > 0 {
		report("mirrorAccess.sourceRanges", "%q ignored: a range must be a network address and prefix length, such as 192.0.2.0/24", invalid)
	}
	return append(problems, jobProblems(b)...)
}
