package felixstream

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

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
	case s.sharingProblem != nil:
		return abandon("%s", s.sharingProblem.Message)
	case s.broker == nil:
		return abandon("FelixBroker %s no longer exists", s.stream.Spec.BrokerRef.Name)
	case s.broker.IsRelay():
		return decision{} // a relay pool stores no streams
	case s.broker.Spec.State == v1alpha1.StateHibernated:
		return abandon("FelixBroker %s is hibernated; after it resumes, delete the stream manually or adopt it with another FelixStream", s.broker.Name)
	case s.brokerProblem != nil && s.broker.DeletionTimestamp != nil:
		return abandon("FelixBroker %s is being deleted and its brokers are unavailable", s.broker.Name)
	case s.brokerProblem != nil && terminatingFor(s) > deletionTimeout:
		return abandon("FelixBroker %s did not confirm the deletion within %s%s", s.broker.Name, deletionTimeout, fenceNotice(s))
	case s.brokerProblem != nil:
		return decision{needsFinalizer: true, retry: true, blockingProblem: deletionBlockedProblem(s.brokerProblem)}
	case s.actual != nil && isCopy(s.actual) && s.actual.Mirror.Peer != deletionID(s.actual):
		// The same manifest may be deleting the source, or a promotion may still need these records.
		return abandon("it is a standby or in a drill, and may be the only copy; once you have checked that the source or a backup has its records, delete it with 'felix stream delete'")
	default:
		return decision{
			needsFinalizer: true, call: callDelete, condition: deletionCondition(s),
			event: &pendingEvent{reason: "StreamDeleted", action: "Delete", text: fmt.Sprintf("deleted stream %s and its records", wireName(s.stream))},
		}
	}
}

// deletionCondition keeps a deletion from removing another owner's stream, or a stream that a mirror has demoted since
// it was read.
func deletionCondition(s *snapshot) admin.StreamCondition {
	only := admin.StreamCondition{Owner: new(ownerOf(s.stream))}
	if st := s.actual; st != nil && st.Spec.Owner == *only.Owner {
		only.Incarnation, only.MirrorEpoch = st.Incarnation, new(st.Mirror.Epoch)
	}
	return only
}

// deletionFence returns the demotion that replaces a condition on the role before format version 9, or nil if none is
// needed. The brokers accept only one of two demotions, so a mirror cannot demote the stream afterwards.
func deletionFence(s *snapshot) *admin.DemoteRequest {
	st := s.actual
	// Deleting a Postgres standby would leave its state in the database, and a switch copies none of its records.
	if !mayBeMirrored(s) || st.Mirror.Standby || st.Restore.Pending || st.Spec.Durability == string(v1alpha1.DurabilityPostgres) {
		return nil
	}
	return &admin.DemoteRequest{Incarnation: st.Incarnation, Epoch: st.Mirror.Epoch, Successor: deletionID(st), Force: true}
}

// mayBeMirrored reports whether the cluster is configured for a mirror, or the stream is known to have a peer.
func mayBeMirrored(s *snapshot) bool {
	return s.broker.Spec.Mirror != nil || s.broker.Spec.MirrorAccess != nil || s.actual != nil && s.actual.Mirror.Peer != ""
}

// fenceNotice returns the end of the message for an abandoned deletion. The stream may be unreadable by then, so it is
// unknown whether an earlier reconcile has demoted it.
func fenceNotice(s *snapshot) string {
	if wireName(s.stream).IsCache() || !mayBeMirrored(s) {
		return ""
	}
	return "; if the stream is now read-only, it still has its records: keep it with 'felix mirror promote --force', or delete it with 'felix stream delete'"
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
