package podsim

import (
	"context"
	"errors"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// namespacedKinds lists every kind that a test namespace can contain, with owners before their dependents.
var namespacedKinds = []schema.GroupVersionKind{
	{Group: "felix.dev", Version: "v1alpha1", Kind: "FelixStream"},
	{Group: "felix.dev", Version: "v1alpha1", Kind: "FelixCache"},
	{Group: "felix.dev", Version: "v1alpha1", Kind: "FelixBroker"},
	{Group: "apps", Version: "v1", Kind: "StatefulSet"},
	{Version: "v1", Kind: "Pod"},
	{Version: "v1", Kind: "PersistentVolumeClaim"},
	{Version: "v1", Kind: "Service"},
	{Version: "v1", Kind: "ServiceAccount"},
	{Version: "v1", Kind: "Secret"},
	{Version: "v1", Kind: "ConfigMap"},
	{Group: "policy", Version: "v1", Kind: "PodDisruptionBudget"},
	{Group: "networking.k8s.io", Version: "v1", Kind: "NetworkPolicy"},
	{Group: "monitoring.coreos.com", Version: "v1", Kind: "PodMonitor"},
}

// collectPods deletes pods whose owners no longer exist. It also finalizes StatefulSets that were deleted with the
// Orphan propagation policy.
func (s *Sim) collectPods(ctx context.Context) error {
	var sets appsv1.StatefulSetList
	if err := s.client.List(ctx, &sets, client.InNamespace(s.namespace)); err != nil {
		return err
	}
	var problems []error
	for i := range sets.Items {
		set := &sets.Items[i]
		if set.DeletionTimestamp != nil && slices.Contains(set.Finalizers, metav1.FinalizerOrphanDependents) {
			problems = append(problems, s.orphanPods(ctx, set))
		}
	}
	problems = append(problems, s.collectKind(ctx, schema.GroupVersionKind{Version: "v1", Kind: "Pod"}))
	return errors.Join(problems...)
}

// orphanPods removes a StatefulSet's owner references from its pods, and then its orphan finalizer.
func (s *Sim) orphanPods(ctx context.Context, set *appsv1.StatefulSet) error {
	pods, err := s.podsOf(ctx, set)
	if err != nil {
		return err
	}
	for i := range pods {
		pods[i].OwnerReferences = slices.DeleteFunc(pods[i].OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == set.UID })
		if err := s.client.Update(ctx, &pods[i]); err != nil {
			return err
		}
	}
	set.Finalizers = slices.DeleteFunc(set.Finalizers, func(f string) bool { return f == metav1.FinalizerOrphanDependents })
	return s.client.Update(ctx, set)
}

// Collect runs one pass of garbage collection over the namespace.
func (s *Sim) Collect(ctx context.Context) error {
	var problems []error
	for _, kind := range namespacedKinds {
		problems = append(problems, s.collectKind(ctx, kind))
	}
	return errors.Join(problems...)
}

// collectKind deletes the objects of a kind whose owners no longer exist. An object that has another owner only loses
// the references to the deleted ones.
func (s *Sim) collectKind(ctx context.Context, kind schema.GroupVersionKind) error {
	objects, err := s.list(ctx, kind)
	if err != nil {
		return err
	}
	for i := range objects {
		object := &objects[i]
		if len(object.OwnerReferences) == 0 || object.DeletionTimestamp != nil {
			continue
		}
		var left []metav1.OwnerReference
		for _, owner := range object.OwnerReferences {
			exists, err := s.ownerExists(ctx, owner)
			if err != nil {
				return err
			}
			if exists {
				left = append(left, owner)
			}
		}
		var err error
		switch {
		case len(left) == 0:
			err = s.client.Delete(ctx, object, client.Preconditions{UID: &object.UID})
		case len(left) < len(object.OwnerReferences):
			before := object.DeepCopy()
			object.OwnerReferences = left
			err = s.client.Patch(ctx, object, client.MergeFrom(before))
		}
		if client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}

func (s *Sim) ownerExists(ctx context.Context, owner metav1.OwnerReference) (bool, error) {
	var object metav1.PartialObjectMetadata
	object.SetGroupVersionKind(schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind))
	err := s.client.Get(ctx, types.NamespacedName{Namespace: s.namespace, Name: owner.Name}, &object)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil && object.UID == owner.UID, err
}

func (s *Sim) list(ctx context.Context, kind schema.GroupVersionKind) ([]metav1.PartialObjectMetadata, error) {
	var list metav1.PartialObjectMetadataList
	list.SetGroupVersionKind(kind.GroupVersion().WithKind(kind.Kind + "List"))
	err := s.client.List(ctx, &list, client.InNamespace(s.namespace))
	if meta.IsNoMatchError(err) {
		return nil, nil
	}
	for i := range list.Items {
		list.Items[i].SetGroupVersionKind(kind)
	}
	return list.Items, err
}

// Empty runs one pass of namespace deletion. It deletes the namespace's objects, or finalizes the namespace if there
// are none. It reports whether the namespace is finalized.
func (s *Sim) Empty(ctx context.Context) (bool, error) {
	left := 0
	for _, kind := range namespacedKinds {
		objects, err := s.list(ctx, kind)
		if err != nil {
			return false, err
		}
		left += len(objects)
		for i := range objects {
			if objects[i].DeletionTimestamp == nil {
				if err := s.client.Delete(ctx, &objects[i]); client.IgnoreNotFound(err) != nil {
					return false, err
				}
			}
		}
	}
	if left > 0 {
		return false, nil
	}
	var namespace corev1.Namespace
	if err := s.client.Get(ctx, types.NamespacedName{Name: s.namespace}, &namespace); err != nil {
		return apierrors.IsNotFound(err), client.IgnoreNotFound(err)
	}
	namespace.Spec.Finalizers = nil
	return true, client.IgnoreNotFound(s.client.SubResource("finalize").Update(ctx, &namespace))
}
