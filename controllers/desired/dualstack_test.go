package desired

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestOnlyInternalServicesPreferDualStack(t *testing.T) {
	out, _ := objects(t, externalBroker(), facts())
	seen := map[corev1.IPFamilyPolicy]bool{}
	for _, o := range out {
		s, ok := o.(*corev1.Service)
		if !ok {
			continue
		}
		var got, want corev1.IPFamilyPolicy
		if s.Spec.IPFamilyPolicy != nil {
			got = *s.Spec.IPFamilyPolicy
		}
		if s.Spec.Type == corev1.ServiceTypeClusterIP {
			want = corev1.IPFamilyPolicyPreferDualStack
		}
		if got != want || len(s.Spec.IPFamilies) > 0 {
			t.Errorf("Service %s has policy %q and families %v, want %q and none", s.Name, got, s.Spec.IPFamilies, want)
		}
		seen[want] = true
	}
	if len(seen) != 2 {
		t.Error("the fixture must have both internal and external Services")
	}
}
