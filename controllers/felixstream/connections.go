package felixstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/sharedbroker"
)

// Every reconcile of a shared FelixStream updates its namespace's connection ConfigMaps, from cached objects. They
// therefore follow a CA rotation within one PollInterval. The rotation waits for them.
//
// A namespace can have thousands of streams, so the reads share the cache's objects, which must not be modified.

// withConnections updates the connection ConfigMaps, and reports a failure in d. The stream is usable without them.
func (r *Reconciler) withConnections(ctx context.Context, s *snapshot, d decision) decision {
	if !needsConnections(s) {
		return d
	}
	err := r.publishConnections(ctx, s.stream.Namespace, brokerKey(s.stream))
	if err != nil && d.settingsProblem == nil {
		d.settingsProblem = newProblem(v1alpha1.ReasonFailed, "%s", err)
		d.retry = d.retry || isRecent(s) // a lasting failure, such as a full quota, affects every stream of the namespace
	}
	return d
}

// needsConnections reports whether the namespace may have clients of another namespace's brokers. A withdrawn grant does not
// stop the clients of an existing stream, so they still need the current CA.
func needsConnections(s *snapshot) bool {
	if awaitsGrant(s) {
		return s.stream.Status.StreamID != ""
	}
	return isShared(s.stream) && s.broker != nil && !s.broker.IsRelay()
}

// publishConnections gives a namespace the connection ConfigMaps of b and of its relay pools, and deletes those of former pools.
func (r *Reconciler) publishConnections(ctx context.Context, namespace string, b types.NamespacedName) error {
	var neighbours v1alpha1.FelixBrokerList
	if err := r.cfg.Client.List(ctx, &neighbours, client.InNamespace(b.Namespace), client.UnsafeDisableDeepCopy); err != nil {
		return fmt.Errorf("list the relay pools of FelixBroker %s: %w", b.Name, err)
	}
	existing, err := r.listConnections(ctx, namespace)
	if err != nil {
		return err
	}
	unused := existing[b]
	var errs []error
	for i := range neighbours.Items {
		entry := &neighbours.Items[i]
		if storingBroker(entry, neighbours.Items) != b.Name {
			continue
		}
		name := sharedbroker.ConnectionName(client.ObjectKeyFromObject(entry))
		errs = append(errs, r.publishConnection(ctx, namespace, b.Name, entry, unused[name]))
		delete(unused, name)
	}
	return errors.Join(append(errs, r.deleteConnections(ctx, unused))...)
}

// storingBroker returns the name of the FelixBroker that stores the records which b serves. It follows a chain of relay
// pools, and returns "" if that ends at an address or is a loop.
func storingBroker(b *v1alpha1.FelixBroker, neighbours []v1alpha1.FelixBroker) string {
	for range neighbours {
		if !b.IsRelay() {
			return b.Name
		}
		upstream := b.Spec.Upstream.BrokerRef
		if upstream == nil {
			return ""
		}
		i := slices.IndexFunc(neighbours, func(n v1alpha1.FelixBroker) bool { return n.Name == upstream.Name })
		if i < 0 {
			return upstream.Name
		}
		b = &neighbours[i]
	}
	return ""
}

// publishConnection creates or updates one ConfigMap. have is nil if the cache has none.
func (r *Reconciler) publishConnection(ctx context.Context, namespace, storing string, b *v1alpha1.FelixBroker, have *corev1.ConfigMap) error {
	ca := &corev1.ConfigMap{}
	if err := r.cfg.Client.Get(ctx, types.NamespacedName{Namespace: b.Namespace, Name: desired.CAName(b)}, ca, client.UnsafeDisableDeepCopy); err != nil {
		return client.IgnoreNotFound(err) // the brokers have no certificate yet either
	}
	want := sharedbroker.Connection(b, ca, namespace, storing)
	var err error
	switch {
	case have == nil:
		err = r.createConnection(ctx, want)
	case !maps.Equal(have.Data, want.Data):
		updated := have.DeepCopy()
		updated.Data = want.Data
		err = r.cfg.Client.Patch(ctx, updated, client.MergeFrom(have), client.FieldOwner(fieldManager))
	}
	if err != nil {
		return fmt.Errorf("write ConfigMap %s, which has the brokers' address and CA: %w", want.Name, err)
	}
	return nil
}

var errForeignConfigMap = errors.New("another ConfigMap has that name; delete it")

func (r *Reconciler) createConnection(ctx context.Context, want *corev1.ConfigMap) error {
	err := r.cfg.Client.Create(ctx, want.DeepCopy(), client.FieldOwner(fieldManager))
	if !apierrors.IsAlreadyExists(err) {
		return err
	}
	found := &corev1.ConfigMap{} // another worker may have created it
	if err := r.cfg.Live.Get(ctx, client.ObjectKeyFromObject(want), found); err != nil {
		return err
	}
	for label, value := range want.Labels {
		if found.Labels[label] != value {
			return errForeignConfigMap
		}
	}
	return nil
}

// connectionSet has connection ConfigMaps by name.
type connectionSet map[string]*corev1.ConfigMap

// listConnections returns a namespace's connection ConfigMaps, by the FelixBroker that stores the records.
func (r *Reconciler) listConnections(ctx context.Context, namespace string) (map[types.NamespacedName]connectionSet, error) {
	var all corev1.ConfigMapList
	created := client.MatchingLabels{sharedbroker.LabelForNamespace: namespace}
	if err := r.cfg.Client.List(ctx, &all, client.InNamespace(namespace), created, client.UnsafeDisableDeepCopy); err != nil {
		return nil, fmt.Errorf("list ConfigMaps: %w", err)
	}
	out := map[types.NamespacedName]connectionSet{}
	for i := range all.Items {
		c := &all.Items[i]
		storing, ok := sharedbroker.ParseConnectionName(c.Name)
		if !ok {
			continue
		}
		storing.Name = c.Labels[sharedbroker.LabelSharedBroker]
		if out[storing] == nil {
			out[storing] = connectionSet{}
		}
		out[storing][c.Name] = c
	}
	return out, nil
}

func (r *Reconciler) deleteConnections(ctx context.Context, set connectionSet) error {
	for name, c := range set {
		err := r.cfg.Client.Delete(ctx, c, client.Preconditions{UID: &c.UID})
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete ConfigMap %s: %w", name, err)
		}
	}
	return nil
}

// pruneConnections deletes the ConfigMaps of the FelixBrokers that a namespace no longer references. Their CA would
// become outdated.
func (r *Reconciler) pruneConnections(ctx context.Context, namespace string) error {
	existing, err := r.listConnections(ctx, namespace)
	if err != nil {
		return err
	}
	for broker, set := range existing {
		referenced, err := r.isReferenced(ctx, namespace, broker)
		if err == nil && !referenced {
			err = r.deleteConnections(ctx, set)
		}
		// The deletion of a namespace can remove the operator's RoleBinding. It removes the ConfigMaps too.
		if err != nil && !apierrors.IsForbidden(err) {
			return err
		}
	}
	return nil
}

const referencesPerPage = 10

// isReferenced reports whether a FelixStream or FelixCache in a namespace references a FelixBroker.
func (r *Reconciler) isReferenced(ctx context.Context, namespace string, broker types.NamespacedName) (bool, error) {
	own := r.kind.newList()
	err := r.cfg.Client.List(ctx, own, client.InNamespace(namespace), client.MatchingFields{indexBroker: broker.String()}, client.Limit(1))
	if err != nil || meta.LenList(own) > 0 {
		return true, err
	}
	// The other kind's informer may not be running, because an upgrade can leave out the FelixCache CRD. This runs for each
	// object of a bulk deletion, so it stops at the first page with a reference.
	for next := ""; ; {
		var other client.ObjectList = &v1alpha1.FelixCacheList{}
		if _, isCache := r.kind.(cacheKind); isCache {
			other = &v1alpha1.FelixStreamList{}
		}
		err := r.cfg.Live.List(ctx, other, client.InNamespace(namespace), client.Limit(referencesPerPage), client.Continue(next))
		if meta.IsNoMatchError(err) {
			return false, nil
		}
		if err != nil {
			return true, client.IgnoreNotFound(err)
		}
		referenced := false
		err = meta.EachListItem(other, func(o runtime.Object) error {
			referenced = referenced || brokerKey(viewOf(o)) == broker
			return nil
		})
		if next = other.GetContinue(); referenced || err != nil || next == "" {
			return referenced, err
		}
	}
}
