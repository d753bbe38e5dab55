package status

import (
	"testing"

	"felix.dev/felix/api/v1alpha1"
)

// A StatefulSet also fails to create a pod whose PVC is terminating.
func TestRefusedPodDoesNotHideADeletedPVC(t *testing.T) {
	for reason, want := range map[string]string{
		v1alpha1.ReasonClaimTerminating:    v1alpha1.ReasonClaimTerminating,
		v1alpha1.ReasonBrokerNotRecovering: v1alpha1.ReasonPodRefused,
	} {
		verdicts := map[string]conditionState{v1alpha1.ConditionProgressing: stateFalse(reason, "")}
		explainRefusedPods(verdicts, &Observation{RefusedPods: "failed"})
		if got := verdicts[v1alpha1.ConditionProgressing].reason; got != want {
			t.Errorf("%s became %s, want %s", reason, got, want)
		}
	}
}
