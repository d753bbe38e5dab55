package decide

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/plan"
)

// ClaimsToReplace returns the PVCs of the given pods, or of all brokers if there are none. With onlyOutdated, it omits
// the PVCs that match the spec.
func ClaimsToReplace(b *v1alpha1.FelixBroker, claims []corev1.PersistentVolumeClaim, pods []string, onlyOutdated bool) ([]corev1.PersistentVolumeClaim, error) {
	switch {
	case !b.HasStorage():
		return nil, refuse("", "%s/%s has no volumes", b.Namespace, b.Name)
	case stateOf(b) != v1alpha1.StateReconcile:
		return nil, refuse("resume or wake it first", "the operator replaces no volume while %s/%s is %s", b.Namespace, b.Name, stateOf(b))
	case Replicas(b) < 2:
		return nil, refuse("raise spec.replicas to 2 for the replacement", "no other broker can receive the data of %s-0", b.Name)
	}
	if len(pods) == 0 {
		for n := range Replicas(b) {
			pods = append(pods, fmt.Sprintf("%s-%d", b.Name, n))
		}
	}
	var chosen []corev1.PersistentVolumeClaim
	for _, pod := range slices.Compact(slices.Sorted(slices.Values(pods))) {
		i := slices.IndexFunc(claims, func(c corev1.PersistentVolumeClaim) bool { return c.Name == desired.DataClaim+"-"+pod })
		if i < 0 || ordinal(b, pod) >= Replicas(b) {
			return nil, refuse("", "%s is not one of the %d pods of %s/%s, or has no PVC", pod, Replicas(b), b.Namespace, b.Name)
		}
		if !onlyOutdated || differsFromSpec(b, &claims[i]) {
			chosen = append(chosen, claims[i])
		}
	}
	return chosen, nil
}

// differsFromSpec reports whether c has another StorageClass or size than the spec. Unlike the ClaimOutdated reason, it
// includes a PVC that is too small.
func differsFromSpec(b *v1alpha1.FelixBroker, c *corev1.PersistentVolumeClaim) bool {
	want, class := b.Spec.Storage.StorageClassName, c.Spec.StorageClassName
	return want != nil && (class == nil || *class != *want) || shrinks(b, c) || c.Spec.Resources.Requests.Storage().Cmp(b.Spec.Storage.Size) < 0
}

func shrinks(b *v1alpha1.FelixBroker, c *corev1.PersistentVolumeClaim) bool {
	claim := plan.ClaimOf(c)
	return claim.Exceeds(b.Spec.Storage.Size)
}

// Replaceable returns the broker that uses c, or a *Refusal if c cannot be replaced without loss.
func Replaceable(b *v1alpha1.FelixBroker, cluster *admin.ClusterStatus, c *corev1.PersistentVolumeClaim) (*admin.ClusterBroker, error) {
	pod := strings.TrimPrefix(c.Name, desired.DataClaim+"-")
	m, err := Member(b, cluster, pod)
	switch size := &b.Spec.Storage.Size; {
	case err != nil:
		return nil, err
	case c.Annotations[plan.AnnotationDrained] == "true":
	case c.DeletionTimestamp != nil:
		return nil, refuse("run 'kubectl felix recover'", "PVC %s is terminating", c.Name)
	case !m.Up:
		return nil, refuse("bring it back, or run 'kubectl felix recover'", "%s is down, so its data cannot be moved", pod)
	case shrinks(b, c) && !plan.FitsVolume(m, size.Value()):
		return nil, refuse("raise spec.storage.size or delete data", "the data of %s does not fit in %s with a fifth to spare", pod, size)
	}
	return m, nil
}

// ReplacementRequested reports whether the operator was asked to replace c.
func ReplacementRequested(c *corev1.PersistentVolumeClaim) bool {
	return c.Annotations[v1alpha1.AnnotationReplace] == "true"
}

// Replaced reports whether all old PVCs have successors and the cluster is healthy again. It returns a *Refusal if the
// replacement was withdrawn or is blocked.
func Replaced(b *v1alpha1.FelixBroker, old, current []corev1.PersistentVolumeClaim) (progress string, done bool, err error) {
	replaced := 0
	for i := range current {
		c := &current[i]
		switch k := slices.IndexFunc(old, func(o corev1.PersistentVolumeClaim) bool { return o.Name == c.Name }); {
		case k < 0:
		case c.UID == old[k].UID:
			if !ReplacementRequested(c) {
				return "", false, refuse("", "the replacement of PVC %s was withdrawn", c.Name)
			}
		// The conditions are recent enough only if the status lists the new volume.
		case slices.ContainsFunc(b.Status.Volumes, func(v v1alpha1.VolumeStatus) bool { return v.Volume == c.Spec.VolumeName }):
			replaced++
		}
	}
	progress = fmt.Sprintf("%d of %d volumes replaced", replaced, len(old))
	c, healthy := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionProgressing), meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionHealthy)
	switch {
	case c == nil || healthy == nil || c.ObservedGeneration != b.Generation:
	case replaced == len(old) && meta.IsStatusConditionTrue(b.Status.Conditions, v1alpha1.ConditionHealthy),
		replaced == len(old) && healthy.Reason == v1alpha1.ReasonBudgetNotApplied: // the brokers themselves are healthy
		return progress, true, nil
	case c.Reason == v1alpha1.ReasonDrainBlocked && strings.HasPrefix(c.Message, "replacing PVC "):
		return "", false, refuse("", "%s; %s", progress, c.Message)
	case c.Reason != v1alpha1.ReasonComplete:
		return progress + "; " + c.Message, false, nil
	case replaced == len(old):
		return progress + "; " + healthy.Message, false, nil
	}
	return progress + "; waiting for the operator", false, nil
}
