package felixstream

import (
	"fmt"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/status"
)

// A deletion that cannot reach the brokers is retried quickly at first, because it may be blocking a namespace
// deletion, and then once a minute. After deletionTimeout the finalizer is released and the stream is left behind.
const (
	fastRetryPeriod   = time.Minute
	deletionTimeout   = 10 * time.Minute
	slowRetryInterval = time.Minute
)

// decideDeletion returns the decision for a FelixStream that is being deleted.
func decideDeletion(s *snapshot) decision {
	abandon := func(format string, args ...any) decision {
		return decision{event: &pendingEvent{
			warning: true, reason: "StreamLeft", action: "Delete",
			text: fmt.Sprintf("stream %s was not deleted: ", wireName(s.stream)) + fmt.Sprintf(format, args...),
		}}
	}
	switch {
	case s.stream.Spec.DeletionPolicy != v1alpha1.StreamDelete:
		return decision{}
	case s.broker == nil:
		return abandon("FelixBroker %s no longer exists", s.stream.Spec.BrokerRef.Name)
	case s.broker.IsRelay():
		return decision{} // a relay pool stores no streams
	case s.broker.Spec.State == v1alpha1.StateHibernated:
		return abandon("FelixBroker %s is hibernated; after it resumes, delete the stream manually or adopt it with another FelixStream", s.broker.Name)
	case s.brokerProblem != nil && s.broker.DeletionTimestamp != nil:
		return abandon("FelixBroker %s is being deleted and its brokers are unavailable", s.broker.Name)
	case s.brokerProblem != nil && terminatingFor(s) > deletionTimeout:
		return abandon("FelixBroker %s did not confirm the deletion within %s", s.broker.Name, deletionTimeout)
	case s.brokerProblem != nil:
		return decision{needsFinalizer: true, retry: true, blockingProblem: deletionBlockedProblem(s.brokerProblem)}
	default:
		return decision{
			needsFinalizer: true, call: callDelete, condition: admin.StreamCondition{Owner: new(ownerOf(s.stream))},
			event: &pendingEvent{reason: "StreamDeleted", action: "Delete", text: fmt.Sprintf("deleted stream %s and its records", wireName(s.stream))},
		}
	}
}

// deletionBlockedProblem wraps the problem that delays the deletion of a FelixStream.
func deletionBlockedProblem(cause *status.StreamProblem) *status.StreamProblem {
	return newProblem(v1alpha1.ReasonDeleting, "waiting for the brokers to delete the stream: %s", cause.Message)
}

// terminatingFor returns the time since the deletion of a FelixStream was requested.
func terminatingFor(s *snapshot) time.Duration {
	if s.stream.DeletionTimestamp == nil {
		return 0
	}
	return s.now.Sub(s.stream.DeletionTimestamp.Time)
}
