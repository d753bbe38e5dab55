package felixstream

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/status"
)

func TestMirroredStreamsAreNotCreated(t *testing.T) {
	for _, c := range []struct {
		mirror v1alpha1.Mirror
		want   call
	}{
		{v1alpha1.Mirror{}, callNone},
		{v1alpha1.Mirror{Streams: []string{"team/default/orders"}}, callNone},
		{v1alpha1.Mirror{Streams: []string{"team/default/other"}}, callCreate},
		{v1alpha1.Mirror{CreateStreams: true}, callCreate},
	} {
		s := &snapshot{stream: newStream(), broker: newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Mirror = &c.mirror })}
		if got := summarize(decide(s)); got.call != c.want || got.waits != (c.want == callNone) {
			t.Errorf("decide with %+v = %+v, want call %d", c.mirror, got, c.want)
		}
		s.stream.Status.StreamID = "i"
		if got := summarize(decide(s)); len(c.mirror.Streams) == 0 && got.stopped != v1alpha1.ReasonAwaitingMirror {
			t.Errorf("decide during a resync with %+v = %+v, want AwaitingMirror", c.mirror, got)
		}
	}
}

func TestStandbyKeepsCopiedSettings(t *testing.T) {
	for policy, afterPromotion := range map[v1alpha1.DriftPolicy]call{v1alpha1.DriftReport: callNone, newStream().Spec.DriftPolicy: callUpdate} {
		s := &snapshot{stream: newStream(func(s *v1alpha1.FelixStream) { s.Spec.DriftPolicy = policy }), broker: newBroker()}
		s.actual = clusterStream(s.stream)
		s.actual.Mirror, s.actual.Spec.Retention.MaxBytes = admin.Mirror{Standby: true, Peer: "east"}, 1
		for _, owner := range []admin.Owner{ownerOf(s.stream), {}} { // a demoted source, and a new standby
			s.actual.Spec.Owner = owner
			d := decide(s)
			if got, want := summarize(d), (decisionSummary{settings: v1alpha1.ReasonStandby}); got != want {
				t.Errorf("decide for a standby of owner %v = %+v, want %+v", owner, got, want)
			}
			s.stream.Status = status.Stream(s.stream, observation(s, d))
		}
		if c := s.stream.Status.Conditions; !meta.IsStatusConditionTrue(c, v1alpha1.ConditionReady) || !meta.IsStatusConditionFalse(c, v1alpha1.ConditionReconciling) {
			t.Errorf("conditions of a standby = %+v, want Ready and not Reconciling", c)
		}
		s.actual.Mirror.Standby = false
		if got := summarize(decide(&snapshot{stream: newStream(), broker: s.broker, actual: s.actual})); got.stopped != v1alpha1.ReasonAlreadyExists {
			t.Errorf("decide for a FelixStream created after the promotion = %+v, want AlreadyExists", got)
		}
		if d := decide(s); d.change.Owner == nil || d.change.Retention != nil {
			t.Errorf("change after the promotion = %+v, want only the owner", d.change)
		}
		s.actual.Spec.Owner = ownerOf(s.stream)
		if got := decide(s).call; got != afterPromotion {
			t.Errorf("call after the adoption with driftPolicy %s = %d, want %d", policy, got, afterPromotion)
		}
	}
}
