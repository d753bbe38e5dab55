package felixbroker

import (
	"context"
	"errors"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

const fieldManager = desired.FieldManager

// ConflictError reports that an object that the FelixBroker needs already exists and does not belong to it. A retry
// succeeds once the conflicting object is deleted.
type ConflictError struct {
	Kind, Name string
	Owner      string // describes the object's owner; empty if the owner is unknown
}

// Error names the object and its owner.
func (e *ConflictError) Error() string {
	if e.Owner == "" {
		return fmt.Sprintf("%s %s already exists and is not owned by this FelixBroker", e.Kind, e.Name)
	}
	return fmt.Sprintf("%s %s is owned by %s", e.Kind, e.Name, e.Owner)
}

// terminatingError means that an object cannot be recreated until its deletion completes.
type terminatingError struct{ kind, name string }

func (e *terminatingError) Error() string { return e.kind + " " + e.name + " is being deleted" }

// applyAll applies every object and continues after failures. It reports whether the StatefulSet was created or changed, in
// which case the observed pod revisions are stale.
func (r *Reconciler) applyAll(ctx context.Context, b *v1alpha1.FelixBroker, objects []client.Object) (setChanged bool, err error) {
	var problems []error
	for _, object := range objects {
		polls := pollsBetweenReads(object)
		if polls > 0 && r.readRecently(b, kindAndName(object), polls) && r.applied.matches(b.UID, object) {
			continue
		}
		changed, err := r.apply(ctx, b, object)
		if err != nil {
			problems = append(problems, err)
		} else if polls > 0 {
			r.markRead(b, kindAndName(object))
		}
		if _, ok := object.(*appsv1.StatefulSet); ok && changed {
			setChanged = true
		}
	}
	return setChanged, errors.Join(problems...)
}

// apply creates or updates an object, and sends no request if the object is up to date. It reports whether the object is
// new or has a new generation.
func (r *Reconciler) apply(ctx context.Context, b *v1alpha1.FelixBroker, wanted client.Object) (bool, error) {
	changed, err := r.applyObject(ctx, b, wanted, true)
	if _, isBudget := wanted.(*policyv1.PodDisruptionBudget); isBudget && err != nil {
		return false, budgetError{err}
	}
	return changed, err
}

// applyObject implements apply. If the create parameter is false, a missing object is an error.
func (r *Reconciler) applyObject(ctx context.Context, b *v1alpha1.FelixBroker, wanted client.Object, create bool) (bool, error) {
	kind := wanted.GetObjectKind().GroupVersionKind()
	live, err := r.cfg.Client.Scheme().New(kind)
	if err != nil {
		u := &unstructured.Unstructured{}
		u.SetGroupVersionKind(kind)
		live = u
	}
	object, ok := live.(client.Object)
	if !ok {
		return false, fmt.Errorf("%s does not implement client.Object", kind)
	}
	err = r.readerFor(wanted).Get(ctx, client.ObjectKeyFromObject(wanted), object)
	if apierrors.IsNotFound(err) {
		// The cache may be stale and contains only objects with the operator's labels. Confirm with the API server, so that
		// another owner's object is not taken over.
		err = r.cfg.Live.Get(ctx, client.ObjectKeyFromObject(wanted), object)
	}
	switch {
	case apierrors.IsNotFound(err) && create:
	case err != nil:
		return false, fmt.Errorf("read %s %s: %w", kind.Kind, wanted.GetName(), err)
	default:
		if err := checkOwnership(b, kind.Kind, object); err != nil {
			return false, err
		}
		if object.GetDeletionTimestamp() != nil {
			return false, &terminatingError{kind: kind.Kind, name: wanted.GetName()}
		}
		if r.isApplied(b, wanted, object) {
			return false, nil
		}
	}
	set, _ := object.(*appsv1.StatefulSet)
	restores := scaledExternally(set) && !r.applied.hasNewer(b.UID, set.Generation)
	generation, err := r.serverSideApply(ctx, b, wanted)
	if err != nil {
		return false, err
	}
	r.applied.record(b.UID, wanted)
	if restores {
		r.recordEvent(b, corev1.EventTypeWarning, eventReplicasRestored, fmt.Sprintf(
			"the StatefulSet was scaled directly to %d replicas and has been reset to %d; scale the FelixBroker instead", *set.Spec.Replicas, assignedReplicas(set)))
	}
	return generation != object.GetGeneration(), nil
}

// isApplied reports whether applying wanted would leave the live object unchanged. It returns false until this process
// has applied wanted once, because another operator version may have applied fields that this version must remove.
func (r *Reconciler) isApplied(b *v1alpha1.FelixBroker, wanted, live client.Object) bool {
	live.GetObjectKind().SetGroupVersionKind(wanted.GetObjectKind().GroupVersionKind())
	if !r.applied.matches(b.UID, wanted) {
		return false
	}
	same, err := applyIsNoOp(wanted, live)
	return same && err == nil
}

// serverSideApply applies an object unconditionally and returns its resulting generation.
func (r *Reconciler) serverSideApply(ctx context.Context, b *v1alpha1.FelixBroker, wanted client.Object) (generation int64, err error) {
	kind := wanted.GetObjectKind().GroupVersionKind()
	fields, err := toMap(wanted)
	if err != nil {
		return 0, err
	}
	delete(fields, "status")
	object := &unstructured.Unstructured{Object: fields}
	err = r.cfg.Client.Apply(ctx, client.ApplyConfigurationFromUnstructured(object), client.FieldOwner(fieldManager), client.ForceOwnership)
	if err != nil {
		return 0, fmt.Errorf("apply %s %s: %w", kind.Kind, wanted.GetName(), err)
	}
	r.metrics.applied.WithLabelValues(kind.Kind).Inc()
	if _, ok := wanted.(*appsv1.StatefulSet); ok {
		r.applied.recordGeneration(b.UID, object.GetGeneration())
	}
	return object.GetGeneration(), nil
}

// readerFor returns the informer cache if the object's kind is watched, and otherwise a reader that calls the API
// server.
func (r *Reconciler) readerFor(object client.Object) client.Reader {
	if pollsBetweenReads(object) > 0 {
		return r.cfg.Live
	}
	return r.cfg.Client
}

// pollsBetweenReads returns the number of poll intervals between reads of an object while its FelixBroker is idle. It
// returns 0 for a watched kind. Jobs, Deployments, cluster-scoped objects and optional kinds are not watched.
func pollsBetweenReads(object client.Object) int {
	switch object.(type) {
	case *rbacv1.ClusterRoleBinding:
		return bindingPolls
	case *batchv1.CronJob, *batchv1.Job, *appsv1.Deployment, *unstructured.Unstructured:
		return idlePolls
	default:
		return 0
	}
}

// checkOwnership returns a ConflictError unless b is the object's controller, or the object has no controller and carries
// the operator's labels for b.
func checkOwnership(b *v1alpha1.FelixBroker, kind string, object client.Object) error {
	owner := metav1.GetControllerOf(object)
	if owner != nil && owner.UID == b.UID {
		return nil
	}
	if owner != nil {
		name := owner.Kind + " " + owner.Name
		if owner.Kind == v1alpha1.BrokerKind && owner.Name == b.Name {
			name = "a deleted FelixBroker " + b.Name + " and is awaiting garbage collection"
		}
		return &ConflictError{Kind: kind, Name: object.GetName(), Owner: name}
	}
	labels := object.GetLabels()
	if labels[desired.LabelManagedBy] != desired.FieldManager || labels[desired.LabelInstance] != b.Name {
		return &ConflictError{Kind: kind, Name: object.GetName()}
	}
	return nil
}

// prune deletes b's Services, disruption budgets, NetworkPolicies, PodMonitors and Certificates that are not in wanted.
func (r *Reconciler) prune(ctx context.Context, b *v1alpha1.FelixBroker, wanted []client.Object, set *appsv1.StatefulSet) error {
	if len(wanted) == 0 || set == nil {
		return nil // delete nothing, because the desired objects could not be built
	}
	keep := map[string]bool{}
	for _, object := range wanted {
		keep[object.GetObjectKind().GroupVersionKind().Kind+"/"+object.GetName()] = true
	}
	problems := []error{r.pruneOptional(ctx, b, keep)}
	for kind, list := range map[string]client.ObjectList{
		"Service": &corev1.ServiceList{}, "PodDisruptionBudget": &policyv1.PodDisruptionBudgetList{},
		"NetworkPolicy": &networkingv1.NetworkPolicyList{},
	} {
		if err := r.cfg.Client.List(ctx, list, client.InNamespace(b.Namespace), client.MatchingLabels(desired.Labels(b))); err != nil {
			problems = append(problems, err)
			continue
		}
		objects, err := meta.ExtractList(list)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		for _, item := range objects {
			object, ok := item.(client.Object)
			if !ok || keep[kind+"/"+object.GetName()] || object.GetDeletionTimestamp() != nil || !metav1.IsControlledBy(object, b) {
				continue
			}
			if err := r.cfg.Client.Delete(ctx, object); client.IgnoreNotFound(err) != nil {
				problems = append(problems, fmt.Errorf("delete %s %s: %w", kind, object.GetName(), err))
			}
		}
	}
	return errors.Join(problems...)
}

func (r *Reconciler) deleteBudget(ctx context.Context, b *v1alpha1.FelixBroker) error {
	var budget policyv1.PodDisruptionBudget
	err := r.cfg.Client.Get(ctx, client.ObjectKeyFromObject(b), &budget)
	if err == nil && metav1.IsControlledBy(&budget, b) {
		err = r.cfg.Client.Delete(ctx, &budget)
	}
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete PodDisruptionBudget %s: %w", b.Name, err)
	}
	return nil
}

// pruneOptional deletes PodMonitors and Certificates that are no longer needed. Listing these uncached kinds costs API
// requests, so pruneOptional does nothing once it has succeeded for the FelixBroker's current generation.
func (r *Reconciler) pruneOptional(ctx context.Context, b *v1alpha1.FelixBroker, keep map[string]bool) error {
	if b.Generation == r.prunedGeneration.get(b.UID) {
		return nil
	}
	var problems []error
	for _, kind := range []schema.GroupVersionKind{
		podMonitorKind.WithVersion("v1"), certificateKind.WithVersion("v1"),
	} {
		if !r.kinds.isServed(kind.GroupKind(), r.cfg.Clock.Now()) {
			continue
		}
		var list metav1.PartialObjectMetadataList
		list.SetGroupVersionKind(kind.GroupVersion().WithKind(kind.Kind + "List"))
		if err := r.cfg.Live.List(ctx, &list, client.InNamespace(b.Namespace), client.MatchingLabels(desired.Labels(b))); err != nil {
			problems = append(problems, fmt.Errorf("list %ss: %w", kind.Kind, err))
			continue
		}
		for i := range list.Items {
			object := &list.Items[i]
			if keep[kind.Kind+"/"+object.Name] || !metav1.IsControlledBy(object, b) {
				continue
			}
			object.SetGroupVersionKind(kind)
			if err := r.cfg.Client.Delete(ctx, object); client.IgnoreNotFound(err) != nil {
				problems = append(problems, fmt.Errorf("delete %s %s: %w", kind.Kind, object.Name, err))
			}
		}
	}
	if len(problems) == 0 {
		r.prunedGeneration.set(b.UID, b.Generation)
	}
	return errors.Join(problems...)
}
