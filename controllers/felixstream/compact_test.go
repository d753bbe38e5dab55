package felixstream

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestCompactPolicyChangesOnlyWhenSpecified(t *testing.T) {
	hour := &metav1.Duration{Duration: time.Hour}
	compact, limited := admin.Retention{Compact: true}, admin.Retention{MaxAge: admin.Duration(time.Hour)}
	for name, tc := range map[string]struct {
		spec    v1alpha1.Retention
		have    admin.Retention
		change  *admin.Retention
		refused bool
	}{
		"set":                   {spec: v1alpha1.Retention{Compact: new(true)}, have: limited, change: &compact},
		"already set":           {spec: v1alpha1.Retention{Compact: new(true)}, have: compact},
		"unspecified":           {have: compact},
		"cleared":               {spec: v1alpha1.Retention{Compact: new(false)}, have: compact, change: &admin.Retention{}},
		"replaced by limits":    {spec: v1alpha1.Retention{Compact: new(false), MaxAge: hour}, have: compact, change: &limited},
		"conflicts with limits": {spec: v1alpha1.Retention{MaxAge: hour}, have: compact, refused: true},
	} {
		for _, adopting := range []bool{false, true} {
			s := &snapshot{now: noon, broker: newBroker(), stream: newStream(func(s *v1alpha1.FelixStream) {
				// The brokers have confirmed a spec without retention settings, so any other spec is a change, not drift.
				s.Status.Applied = appliedHash(s)
				s.Spec.Retention, s.Spec.AdoptionPolicy, s.Spec.DriftPolicy = tc.spec, v1alpha1.AdoptionAdopt, v1alpha1.DriftReport
			})}
			s.contenders = []v1alpha1.FelixStream{*s.stream}
			s.actual = clusterStream(s.stream, func(a *admin.Stream) { a.Spec.Retention = tc.have })
			if adopting {
				s.actual.Spec.Owner = admin.Owner{}
			}
			d := decide(s)
			if !cmp.Equal(d.change.Retention, tc.change) || (d.blockingProblem != nil || d.settingsProblem != nil) != tc.refused {
				t.Errorf("%s, adopting=%v: got the change %+v and %+v", name, adopting, d.change.Retention, summarize(d))
			}
			if applied := observation(s, d).Applied == appliedHash(s.stream); applied != (tc.change == nil && !tc.refused) {
				t.Errorf("%s, adopting=%v: the status reports applied=%v", name, adopting, applied)
			}
		}
	}
}
