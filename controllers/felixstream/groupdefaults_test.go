package felixstream

import (
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestChangedDefaultPolicyIsNoDrift(t *testing.T) {
	g := v1alpha1.ConsumerGroup{Name: "g"}
	actual := admin.GroupSettings{GroupPolicy: admin.GroupPolicy{
		MaxAttempts: 15, Backoff: admin.Duration(time.Second), MaxBackoff: admin.Duration(time.Minute), Visibility: admin.Duration(30 * time.Second),
	}}
	s := &snapshot{stream: &v1alpha1.FelixStream{}, broker: &v1alpha1.FelixBroker{}}
	s.stream.Spec.DriftPolicy, s.stream.Status.Groups = v1alpha1.DriftReport, []v1alpha1.ConsumerGroupStatus{groupStatus(g, actual)}
	s.broker.Spec.GroupPolicy = &v1alpha1.GroupPolicy{MaxAttempts: 5}
	for attempts, want := range map[uint32]bool{15: false, 5: false, 6: true} {
		actual.MaxAttempts = attempts
		if _, drift := decideGroup(s, g, &actual); (drift != nil) != want {
			t.Errorf("decideGroup with %d attempts: got drift %+v, want drift: %t", attempts, drift, want)
		}
	}
}
