package show

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

func TestConditionsAreShownOnlyWhenAbnormal(t *testing.T) {
	for kind, normal := range map[string]metav1.ConditionStatus{
		v1alpha1.ConditionReconciling:  metav1.ConditionFalse,
		v1alpha1.ConditionStalled:      metav1.ConditionFalse,
		v1alpha1.ConditionQuorumSpread: metav1.ConditionTrue,
	} {
		for _, status := range []metav1.ConditionStatus{metav1.ConditionTrue, metav1.ConditionFalse, metav1.ConditionUnknown} {
			c := metav1.Condition{Type: kind, Status: status, Reason: "Reason"}
			problem := streamProblem(&v1alpha1.FelixStream{Status: v1alpha1.FelixStreamStatus{Conditions: []metav1.Condition{c}}})
			if want := status == normal; isNormal(&c) != want || (problem == "") != want {
				t.Errorf("%s=%s: normal is %t and the problem is %q, want normal %t", kind, status, isNormal(&c), problem, want)
			}
		}
	}
}
