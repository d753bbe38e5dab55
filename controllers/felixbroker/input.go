package felixbroker

import (
	"context"
	"errors"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/plan"
)

// input is what was seen, in the planner's words.
func (r *Reconciler) input(ctx context.Context, b *v1alpha1.FelixBroker, s *seen) (plan.Observed, error) {
	o := plan.Observed{
		Now: r.cfg.Clock.Now(), Name: desired.StatefulSetName(b),
		Cluster: s.cluster, ClusterID: b.Status.ClusterID, Memory: r.memory.of(b.UID),
	}
	if s.set != nil {
		o.StatefulSet = &plan.StatefulSet{
			Replicas: s.replicas(), UpdateRevision: s.set.Status.UpdateRevision,
			Synced: s.set.Status.ObservedGeneration == s.set.Generation, ClaimSize: claimSize(s.set),
		}
	}
	for i := range s.pods {
		if pod, ok := plan.PodOf(&s.pods[i]); ok {
			o.Pods = append(o.Pods, pod)
		}
	}
	for i := range s.claims {
		claim, err := r.claim(ctx, b, s, &s.claims[i])
		if err != nil {
			return o, err
		}
		o.Claims = append(o.Claims, claim)
	}
	return o, nil
}

// claimSize is what the claim template of a StatefulSet asks for; nil: it has none.
func claimSize(set *appsv1.StatefulSet) *resource.Quantity {
	for i := range set.Spec.VolumeClaimTemplates {
		if t := &set.Spec.VolumeClaimTemplates[i]; t.Name == desired.DataClaim {
			size := t.Spec.Resources.Requests[corev1.ResourceStorage]
			return &size
		}
	}
	return nil
}

func (r *Reconciler) claim(ctx context.Context, b *v1alpha1.FelixBroker, s *seen, c *corev1.PersistentVolumeClaim) (plan.Claim, error) {
	out := plan.Claim{
		Name: c.Name, UID: string(c.UID), Ordinal: claimOrdinal(b, c.Name),
		Requested: c.Spec.Resources.Requests[corev1.ResourceStorage], Capacity: c.Status.Capacity[corev1.ResourceStorage],
		Expandable: true, Problem: resizeProblem(c), Terminating: c.DeletionTimestamp != nil,
		Drained: c.Annotations[plan.AnnotationDrained] == "true",
	}
	var err error
	if out.Requested.Cmp(b.Spec.Storage.Size) < 0 {
		out.Expandable, err = r.expandable(ctx, c)
	}
	if err == nil {
		out.Lost, err = r.lost(ctx, s, c)
	}
	return out, err
}

// resizeProblem says why a claim did not grow.
func resizeProblem(c *corev1.PersistentVolumeClaim) string {
	switch c.Status.AllocatedResourceStatuses[corev1.ResourceStorage] {
	case corev1.PersistentVolumeClaimControllerResizeInfeasible, corev1.PersistentVolumeClaimNodeResizeInfeasible:
		for _, condition := range c.Status.Conditions {
			if condition.Type == corev1.PersistentVolumeClaimControllerResizeError || condition.Type == corev1.PersistentVolumeClaimNodeResizeError {
				return condition.Message
			}
		}
		return "the storage driver cannot expand the volume"
	default:
		return ""
	}
}

// expandable says whether a claim's class lets it grow. Whoever may not look finds out by trying.
func (r *Reconciler) expandable(ctx context.Context, c *corev1.PersistentVolumeClaim) (bool, error) {
	if c.Spec.StorageClassName == nil || *c.Spec.StorageClassName == "" {
		return false, nil
	}
	var class storagev1.StorageClass
	switch err := r.cfg.Live.Get(ctx, types.NamespacedName{Name: *c.Spec.StorageClassName}, &class); {
	case apierrors.IsNotFound(err):
		return false, nil
	case apierrors.IsForbidden(err):
		return true, nil
	case err != nil:
		return false, err
	}
	return class.AllowVolumeExpansion != nil && *class.AllowVolumeExpansion, nil
}

// lost says why a claim's volume is gone for good; empty: it is not, or it is not known. Only a claim whose pod finds no
// node can be: what that is for is to have the broker start elsewhere, without its data.
func (r *Reconciler) lost(ctx context.Context, s *seen, c *corev1.PersistentVolumeClaim) (string, error) {
	if c.Status.Phase == corev1.ClaimLost {
		return "PersistentVolume " + c.Spec.VolumeName + " no longer exists", nil
	}
	pod := slices.IndexFunc(s.pods, func(p corev1.Pod) bool { return desired.DataClaim+"-"+p.Name == c.Name })
	if pod < 0 || c.Spec.VolumeName == "" {
		return "", nil
	}
	if p, ok := plan.PodOf(&s.pods[pod]); !ok || !p.Unplaced {
		return "", nil
	}
	var volume corev1.PersistentVolume
	switch err := r.cfg.Live.Get(ctx, types.NamespacedName{Name: c.Spec.VolumeName}, &volume); {
	case apierrors.IsNotFound(err):
		return "PersistentVolume " + c.Spec.VolumeName + " no longer exists", nil
	case apierrors.IsForbidden(err):
		return "", nil
	case err != nil:
		return "", err
	}
	host := onlyHost(&volume)
	if host == "" {
		return "", nil
	}
	there, err := r.hasHost(ctx, host)
	if err != nil || there {
		return "", err
	}
	return "the volume is on node " + host + ", which no longer exists", nil
}

// onlyHost is the machine that a volume is on, if it can be reached from one only.
func onlyHost(volume *corev1.PersistentVolume) string {
	if volume.Spec.NodeAffinity == nil || volume.Spec.NodeAffinity.Required == nil || len(volume.Spec.NodeAffinity.Required.NodeSelectorTerms) != 1 {
		return ""
	}
	for _, e := range volume.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions {
		if e.Key == corev1.LabelHostname && e.Operator == corev1.NodeSelectorOpIn && len(e.Values) == 1 {
			return e.Values[0]
		}
	}
	return ""
}

// hasHost says whether there is a node on a machine. Whoever may not look takes it to be there.
func (r *Reconciler) hasHost(ctx context.Context, host string) (bool, error) {
	nodes, err := r.nodes(ctx)
	if errors.Is(err, errNodesForbidden) {
		return true, nil
	}
	return slices.ContainsFunc(nodes, func(n corev1.Node) bool { return n.Labels[corev1.LabelHostname] == host || n.Name == host }), err
}

var errNodesForbidden = errors.New("the operator lacks permission to list nodes")

func (r *Reconciler) nodes(ctx context.Context) ([]corev1.Node, error) {
	var nodes corev1.NodeList
	err := r.cfg.Live.List(ctx, &nodes)
	if apierrors.IsForbidden(err) {
		return nil, errNodesForbidden
	}
	return nodes.Items, err
}
