package felixstream

import (
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/status"
)

// executeDecision makes d's admin API call, updates the snapshot from the response and returns the new decision.
func (r *Reconciler) executeDecision(ctx context.Context, s *snapshot, d decision, cluster fleet.Cluster) decision {
	var err error
	switch d.call {
	case callNone:
		return d
	case callCreate:
		created, _, createErr := cluster.CreateStream(ctx, d.spec, requestID(s.stream))
		if err = createErr; err == nil {
			s.actual = &created
			d.event.addWarnings(created.Warnings)
		}
	case callUpdate:
		changed, updateErr := cluster.UpdateStream(ctx, wireName(s.stream), d.change)
		if err = updateErr; err == nil {
			s.actual = &changed
			d.event.addWarnings(changed.Warnings)
		} else if d.change.Owner == nil && isEdited(s.stream) && isRejection(s, err) {
			r.applyEachSetting(ctx, s, d, cluster)
		}
	case callDelete:
		err = deleteStream(ctx, s, d.condition, cluster)
	}
	r.lists.of(brokerKey(s.stream)).evict(wireName(s.stream)) // a failed call may have changed the stream too
	if err != nil {
		ctrl.LoggerFrom(ctx).Info("admin API request failed", "broker", s.stream.Spec.BrokerRef.Name,
			"stream", wireName(s.stream).String(), "error", err.Error())
		return handleCallError(s, d, classifyError(s.broker, err))
	}
	if d.call == callDelete {
		s.actual = nil
	}
	r.recordEvent(s.stream, d.event)
	d.event = nil
	d.needsFinalizer = d.needsFinalizer && d.call != callDelete
	return d
}

// demoter is implemented by a fleet.Cluster that supports standbys.
type demoter interface {
	DemoteStream(ctx context.Context, name admin.Name, req admin.DemoteRequest) (admin.Demoted, error)
}

// deleteStream deletes the stream if it meets the condition. Brokers that cannot check its role get a deletionFence first.
func deleteStream(ctx context.Context, s *snapshot, only admin.StreamCondition, cluster fleet.Cluster) error {
	err := cluster.DeleteStreamIf(ctx, wireName(s.stream), only)
	if only.MirrorEpoch == nil || !lacksRoleConditions(err) {
		return err
	}
	if err := fence(ctx, s, deletionFence(s), cluster); err != nil {
		return err
	}
	only.MirrorEpoch = nil
	return cluster.DeleteStreamIf(ctx, wireName(s.stream), only)
}

// fence sends the demotion that precedes a deletion. req may be nil. It succeeds if the stream is missing or the brokers
// support no demotions, because no mirror can demote the stream either.
func fence(ctx context.Context, s *snapshot, req *admin.DemoteRequest, cluster fleet.Cluster) error {
	api, ok := cluster.(demoter)
	if req == nil || !ok {
		return nil
	}
	_, err := api.DemoteStream(ctx, wireName(s.stream), *req)
	if e, ok := errors.AsType[*admin.Error](err); ok && (e.Code == admin.CodeNotFound || isNotFinalized(e)) {
		return nil
	}
	return err
}

// handleCallError returns the decision that replaces d after its call has failed.
func handleCallError(s *snapshot, d decision, v callError) decision {
	d.event = nil
	roleMayHaveChanged := v.conflict && d.condition.MirrorEpoch != nil // the next reconcile reads the stream again
	switch {
	case d.call == callDelete && v.stale && !roleMayHaveChanged:
		return decision{} // the stream was already deleted or has another owner, so nothing is left to delete
	case d.call == callDelete:
		s.brokerProblem = v.problem
		return decideDeletion(s)
	case d.call == callUpdate && d.change.Owner == nil && !v.stale:
		// A failed update does not block the stream, which still works with its previous settings.
		d.settingsProblem, d.retry = v.problem, !v.permanent
		return d
	default:
		d.blockingProblem, d.retry = v.problem, !v.permanent
		s.actual = nil
		return d
	}
}

// requestID returns the request ID for creating a FelixStream's stream. The ID appears in the brokers' logs and makes
// retries idempotent.
func requestID(s *v1alpha1.FelixStream) string { return "felixstream/" + string(s.UID) }

// addWarnings appends the brokers' warnings to the event and turns it into a Warning event. n may be nil.
func (n *pendingEvent) addWarnings(warnings []string) {
	if n != nil && len(warnings) > 0 {
		n.warning = true
		n.text += "; " + strings.Join(warnings, "; ")
	}
}

func (r *Reconciler) recordEvent(s *v1alpha1.FelixStream, n *pendingEvent) {
	if n == nil || r.cfg.Recorder == nil {
		return
	}
	kind := corev1.EventTypeNormal
	if n.warning {
		kind = corev1.EventTypeWarning
	}
	r.cfg.Recorder.Eventf(r.kind.object(s), nil, kind, r.kind.reword(n.reason), n.action, "%s", status.EventNote(r.kind.reword(n.text)))
}

func (r *Reconciler) setFinalizer(ctx context.Context, s *v1alpha1.FelixStream, wanted bool) error {
	if controllerutil.ContainsFinalizer(s, Finalizer) == wanted {
		return nil
	}
	if wanted && s.DeletionTimestamp != nil {
		return nil // the API server rejects new finalizers during deletion
	}
	before, after := r.kind.object(s), r.kind.object(s)
	if wanted {
		controllerutil.AddFinalizer(after, Finalizer)
	} else {
		controllerutil.RemoveFinalizer(after, Finalizer)
	}
	// The patch replaces the whole list, so use optimistic locking to preserve other controllers' finalizers.
	patch := client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})
	if err := r.cfg.Client.Patch(ctx, after, patch, client.FieldOwner(fieldManager)); err != nil {
		return fmt.Errorf("felixstream: update finalizers of %s: %w", s.Name, err)
	}
	*s = *viewOf(after)
	return nil
}
