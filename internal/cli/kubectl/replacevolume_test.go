package kubectl

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/kubectl/decide"
)

func (w *testEnv) wantReplacements(want ...string) {
	w.t.Helper()
	var got []string
	for _, pod := range []string{"felix-0", "felix-1", "felix-2"} {
		var c corev1.PersistentVolumeClaim
		if w.Object("persistentvolumeclaims", "data-"+pod, &c) && decide.ReplacementRequested(&c) {
			got = append(got, pod)
		}
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("requested replacements: %v, want %v", got, want)
	}
}

func TestVolumeReplacementOutlivesCommandUntilCancelled(t *testing.T) {
	w := newTestEnv(t)
	large := claim(w.broker(), 2)
	large.Spec.Resources.Requests[corev1.ResourceStorage] = resource.MustParse("1Ti")
	w.put(large)
	w.ok("replace-volume", "--outdated", "--no-wait")
	w.wantReplacements("felix-2")
	w.fails("replace-volume --cancel", "replace-volume", "felix-0", "--timeout", "10ms")
	w.wantReplacements("felix-0", "felix-2")
	w.Brokers.SetUnreachable(true)
	w.ok("replace-volume", "--cancel")
	w.wantReplacements()
}

func TestReplaceVolumeRefusesBeforeAnyChange(t *testing.T) {
	for want, change := range map[string]func(*v1alpha1.FelixBroker, *admin.ClusterBroker){
		"StorageClass typo does not exist": func(b *v1alpha1.FelixBroker, _ *admin.ClusterBroker) { b.Spec.Storage.StorageClassName = new("typo") },
		"is Paused":                        func(b *v1alpha1.FelixBroker, _ *admin.ClusterBroker) { b.Spec.State = v1alpha1.StatePaused },
		"felix-2 is down":                  func(_ *v1alpha1.FelixBroker, m *admin.ClusterBroker) { m.Up = false },
		"does not fit in 9Gi": func(b *v1alpha1.FelixBroker, m *admin.ClusterBroker) {
			b.Spec.Storage.Size, m.Usage = resource.MustParse("9Gi"), &admin.BrokerUsage{StoredBytes: 8 << 30}
		},
	} {
		w := newTestEnv(t)
		b, c := w.broker(), cluster()
		change(b, &c.Brokers[2])
		w.put(b)
		w.Brokers.Set(c, nil, nil)
		w.fails(want, "replace-volume", "--all", "--no-wait")
		w.wantReplacements()
	}
	newTestEnv(t).fails("felix-7 is not one of the 3 pods", "replace-volume", "felix-0", "felix-7")
}

func TestRemediesNameTheBrokerFlagIfThereAreSeveralClusters(t *testing.T) {
	w, other := newTestEnv(t), broker()
	other.Name = "other"
	w.put(other)
	for _, args := range [][]string{{"replace-volume", "felix-0"}, {"replace-volume", "--cancel"}, {"drain", "felix-0"}} {
		w.fails("felix, other; specify one with --broker", args...)
	}
	w.fails("replace-volume --cancel --broker felix'", "replace-volume", "felix-0", "--broker", "felix", "--timeout", "10ms")
}
