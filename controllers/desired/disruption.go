package desired

import (
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"felix.dev/felix/api/v1alpha1"
)

// DisruptionBudget returns a PodDisruptionBudget that allows one eviction if f.InSync is set, and otherwise none. It
// returns nil for a single broker, because a budget would block every drain of that broker's node. A single broker
// still gets a budget if an eviction would destroy its volume.
func DisruptionBudget(b *v1alpha1.FelixBroker, f Facts) *policyv1.PodDisruptionBudget {
	if f.Replicas < 2 && !f.Pinned {
		return nil
	}
	unavailable := intstr.FromInt32(0)
	if f.InSync {
		unavailable = intstr.FromInt32(1)
	}
	budget := &policyv1.PodDisruptionBudget{
		TypeMeta:   metav1.TypeMeta{APIVersion: "policy/v1", Kind: "PodDisruptionBudget"},
		ObjectMeta: ownedMeta(b, b.Name),
		Spec: policyv1.PodDisruptionBudgetSpec{
			MaxUnavailable: &unavailable,
			Selector:       &metav1.LabelSelector{MatchLabels: Selector(b)},
		},
	}
	if f.UnreadyEvictable {
		budget.Spec.UnhealthyPodEvictionPolicy = new(policyv1.AlwaysAllow)
	}
	if len(f.Drained) > 0 {
		budget.Spec.Selector.MatchExpressions = []metav1.LabelSelectorRequirement{
			{Key: LabelPodName, Operator: metav1.LabelSelectorOpNotIn, Values: f.Drained},
		}
	}
	return budget
}
