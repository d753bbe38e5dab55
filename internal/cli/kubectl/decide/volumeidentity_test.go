package decide

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// Two of three brokers are down, and their PVCs, with the UID "u", are newer than their membership.
func TestVolumesAreIdentifiedRegardlessOfAge(t *testing.T) {
	snapshot := &corev1.TypedLocalObjectReference{Kind: "VolumeSnapshot", Name: "nightly"}
	for _, c := range []struct {
		name, volume, lastInSync string
		source                   *corev1.TypedLocalObjectReference
		want                     Availability
		advice                   string
	}{
		{"rebound", "pvc-old", "pvc-old", nil, Down, "bring back felix-1"},
		{"rebound under an older operator", "pvc-old", "", nil, Down, "bring back felix-1"},
		{"restored snapshot", "pvc-u", "pvc-old", snapshot, Down, "unverified"},
		{"filled by a file copy and used since", "pvc-u", "pvc-u", nil, Down, "bring back felix-1"},
		{"empty", "pvc-u", "pvc-old", nil, Lost, "felix-1: if volume pvc-old still exists"},
		{"empty under an older operator", "pvc-u", "", nil, Lost, "felix-1: if its volume still exists"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSnapshot("uaa", false)
			for i := range s.Claims {
				claim := &s.Claims[i]
				claim.CreationTimestamp, s.Cluster.Brokers[i].Joined = metav1.Unix(2000, 0), time.Unix(1000, 0)
				claim.Spec.VolumeName, claim.Spec.DataSource = c.volume, c.source
				s.Broker.Status.Volumes = append(s.Broker.Status.Volumes, v1alpha1.VolumeStatus{Claim: claim.Name, Volume: c.volume, LastInSync: c.lastInSync})
			}
			d := Diagnose(s)
			if got := d.Brokers[1].Availability; got != c.want || !strings.Contains(d.Options[0], c.advice) {
				t.Errorf("Diagnose: felix-1 is %s with first option %q, want %s and %q", got, d.Options[0], c.want, c.advice)
			}
			if _, err := PlanForcedRecovery(s, "felix-1"); (err == nil) != (c.want == Down) {
				t.Errorf("PlanForcedRecovery from a broker that is %s: %v", c.want, err)
			}
		})
	}
}
