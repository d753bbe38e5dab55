package felixbroker

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// references reports whether an object in a namespace references b.
func references(namespace string, ref v1alpha1.BrokerReference, b *v1alpha1.FelixBroker) bool {
	return desired.BrokerOf(namespace, ref) == client.ObjectKeyFromObject(b)
}

// sharedObjectsOf returns NAMESPACE/NAME of the FelixStreams and FelixCaches of other namespaces that have data on b. Only
// the operator sets an object's ID, so a namespace that was never admitted cannot block a deletion.
func (r *Reconciler) sharedObjectsOf(ctx context.Context, b *v1alpha1.FelixBroker) (names []string, _ error) {
	add := func(o client.Object, ref v1alpha1.BrokerReference, id string) {
		if o.GetNamespace() != b.Namespace && references(o.GetNamespace(), ref, b) && id != "" {
			names = append(names, client.ObjectKeyFromObject(o).String())
		}
	}
	var streams v1alpha1.FelixStreamList
	if err := r.cfg.Client.List(ctx, &streams); err != nil {
		return nil, fmt.Errorf("list FelixStreams: %w", err)
	}
	for i := range streams.Items {
		s := &streams.Items[i]
		add(s, s.Spec.BrokerRef, s.Status.StreamID)
	}
	caches, err := r.allCaches(ctx, b.Namespace)
	for i := range caches {
		c := &caches[i]
		add(c, c.Spec.BrokerRef, c.Status.CacheID)
	}
	slices.Sort(names)
	return names, err
}

// allCaches returns the FelixCaches of all watched namespaces. It first tries one namespace at the API server, because
// the cache would wait for an informer that cannot start if an upgrade has left out the CRD or the permission.
func (r *Reconciler) allCaches(ctx context.Context, watched string) ([]v1alpha1.FelixCache, error) {
	var all v1alpha1.FelixCacheList
	err := r.cfg.Live.List(ctx, &all, client.InNamespace(watched), client.Limit(1))
	if apierrors.IsNotFound(err) || meta.IsNoMatchError(err) || apierrors.IsForbidden(err) {
		return nil, nil
	}
	if err == nil {
		err = r.cfg.Client.List(ctx, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("list FelixCaches: %w", err)
	}
	return all.Items, nil
}

// sharedBlocker returns why other namespaces' objects block b's deletion, or "". The deletionPolicy Delete is the owner's
// consent to an outage, but the owner cannot consent to deleting the volumes with other teams' records.
func sharedBlocker(b *v1alpha1.FelixBroker, shared []string) string {
	if len(shared) == 0 {
		return ""
	}
	blocked := "deletion is blocked by streams and caches of other namespaces (" + firstNames(shared) + "); ask their teams to delete them, or set "
	deletesVolumes := b.HasStorage() && b.Spec.Storage.WhenDeleted == v1alpha1.ClaimDelete
	switch {
	case deletesVolumes:
		return blocked + "spec.storage.whenDeleted to Retain and spec.deletionPolicy to Delete, which keeps their records on the volumes"
	case b.Spec.DeletionPolicy == v1alpha1.BrokerDelete:
		return ""
	case b.HasStorage():
		return blocked + "spec.deletionPolicy to Delete, which keeps their records on the volumes"
	}
	return blocked + "spec.deletionPolicy to Delete, which loses the records in the brokers' memory"
}
