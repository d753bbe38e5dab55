package felixstream

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/status"
)

// A deletion that cannot reach the brokers may block a namespace deletion, so it is retried every RetryInterval during
// fastRetryPeriod, and every slowRetryInterval afterwards. After deletionTimeout, the finalizer is removed and the
// stream remains on the brokers.
const (
	fastRetryPeriod   = time.Minute
	deletionTimeout   = 10 * time.Minute
	slowRetryInterval = time.Minute
)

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
		return abandon("FelixBroker %s did not confirm the deletion within %s%s", s.broker.Name, deletionTimeout, fenceNotice(s.broker))
	case s.brokerProblem != nil:
		return decision{needsFinalizer: true, retry: true, blockingProblem: deletionBlockedProblem(s.brokerProblem)}
	case s.actual != nil && isCopy(s.actual) && s.actual.Mirror.Peer != deletionID(s.actual):
		// The same manifest may be deleting the source, or a promotion may still need these records.
		return abandon("it is a standby or in a drill, and may be the only copy; delete it with 'felix stream delete'")
	default:
		return decision{
			needsFinalizer: true, call: callDelete, condition: admin.StreamCondition{Owner: new(ownerOf(s.stream))}, fence: deletionFence(s),
			event: &pendingEvent{reason: "StreamDeleted", action: "Delete", text: fmt.Sprintf("deleted stream %s and its records", wireName(s.stream))},
		}
	}
}

// deletionFence returns the demotion that keeps a mirror from demoting the stream during its deletion, or nil if none is
// needed. A deletion cannot be conditional on the stream's role, but the brokers accept only one of two demotions.
func deletionFence(s *snapshot) *admin.DemoteRequest {
	st := s.actual
	if st == nil || st.Spec.Owner != ownerOf(s.stream) || st.Mirror.Standby || st.Restore.Pending ||
		s.broker.Spec.Mirror == nil && s.broker.Spec.MirrorAccess == nil && st.Mirror.Peer == "" {
		return nil
	}
	// Deleting a Postgres standby would leave its state in the database, and a switch copies none of its records.
	if st.Spec.Durability == string(v1alpha1.DurabilityPostgres) {
		return nil
	}
	// A demotion erases the record of a failover, which keeps the mirror from copying the stream back from a lost source.
	if st.Mirror.Reason == admin.RoleFailover && !meta.IsStatusConditionTrue(s.broker.Status.Conditions, v1alpha1.ConditionMirrorHealthy) {
		return nil
	}
	return &admin.DemoteRequest{Incarnation: st.Incarnation, Epoch: st.Mirror.Epoch, Successor: deletionID(st), Force: true}
}

// fenceNotice returns the end of the message for an abandoned deletion whose demotion may have succeeded.
func fenceNotice(b *v1alpha1.FelixBroker) string {
	if b.Spec.Mirror == nil && b.Spec.MirrorAccess == nil {
		return ""
	}
	return "; if the stream is now read-only, delete it with 'felix stream delete', or keep it with 'felix mirror promote --force'"
}

// deletionID returns the successor in a deletionFence. No stream has that incarnation, so it identifies a standby whose
// deletion was interrupted.
func deletionID(st *admin.Stream) string {
	sum := sha256.Sum256([]byte("deletion/" + st.Incarnation))
	return hex.EncodeToString(sum[:16])
}

func deletionBlockedProblem(cause *status.StreamProblem) *status.StreamProblem {
	return newProblem(v1alpha1.ReasonDeleting, "waiting for the brokers to delete the stream: %s", cause.Message)
}

func terminatingFor(s *snapshot) time.Duration {
	if s.stream.DeletionTimestamp == nil {
		return 0
	}
	return s.now.Sub(s.stream.DeletionTimestamp.Time)
}
