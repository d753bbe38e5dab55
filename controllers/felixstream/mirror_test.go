package felixstream

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
			d.change.Owner, d.change.If = nil, admin.StreamCondition{}
			if got := summarize(d); got.settings != v1alpha1.ReasonStandby || got.stopped != "" || d.change != (admin.StreamChange{}) {
				t.Errorf("decide for a standby of owner %v = %+v with %+v, want Standby and unchanged settings", owner, got, d.change)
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

func TestPromotionRemovesNoRecords(t *testing.T) {
	for name, tighten := range map[string]func(*v1alpha1.FelixStream){
		"age":        func(s *v1alpha1.FelixStream) { s.Spec.Retention.MaxAge = &metav1.Duration{Duration: time.Minute} },
		"size":       func(s *v1alpha1.FelixStream) { s.Spec.Retention.MaxBytes = new(resource.MustParse("1Mi")) },
		"compaction": func(s *v1alpha1.FelixStream) { s.Spec.Compaction = &v1alpha1.Compaction{Enabled: true} },
	} {
		for _, sawStandby := range []bool{false, true} {
			s := &snapshot{stream: newStream(tighten), broker: newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Mirror = &v1alpha1.Mirror{} })}
			step := func(when string, want bool) decision {
				t.Helper()
				d := decide(s)
				if got := d.change.Retention != nil || d.change.Compaction != nil; got != want {
					t.Errorf("%s, standby seen %t, %s: got limits changed = %t, want %t", name, sawStandby, when, got, want)
				}
				s.stream.Status = status.Stream(s.stream, observation(s, d))
				return d
			}
			copied := clusterStream(newStream(), ownedBy(admin.Owner{}))
			copied.Mirror = admin.Mirror{Standby: true, Peer: "east"}
			if sawStandby {
				s.actual = copied
			}
			step("before the promotion", false)
			s.actual, copied.Mirror.Standby = copied, false
			step("at the adoption", false)
			copied.Spec.Owner = ownerOf(s.stream)
			step("after the adoption", false)
			s.stream.Spec.Compression = "Zstd"
			if d := step("after an unrelated edit", false); d.change.Compression == nil || summarize(d).settings != v1alpha1.ReasonDrifted {
				t.Errorf("%s, after an unrelated edit: got %+v, want an update and Drifted", name, summarize(d))
			}
			s.stream.Spec.Retention.MaxAge = &metav1.Duration{Duration: 2 * time.Minute}
			step("after editing the retention", true)
		}
	}
}
