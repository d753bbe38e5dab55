package kubectl

import (
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/kubectl/kube/kubetest"
)

func (w *testEnv) terminateClaim(n int32) {
	c := claim(broker(), n)
	c.DeletionTimestamp = new(metav1.Now())
	w.put(c)
}

func (w *testEnv) reclaim(volume string, policy corev1.PersistentVolumeReclaimPolicy) {
	w.put(&corev1.PersistentVolume{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolume"}, ObjectMeta: metav1.ObjectMeta{Name: volume},
		Spec: corev1.PersistentVolumeSpec{PersistentVolumeReclaimPolicy: policy},
	})
}

// blocked sets the conditions with which the operator reports an operation that a PVC blocks.
func (w *testEnv) blocked(state v1alpha1.State, reason string) {
	b := broker()
	b.Spec.State, b.Status.Volumes = state, []v1alpha1.VolumeStatus{{Claim: "data-felix-7", Volume: "pv-7"}}
	for _, kind := range []string{v1alpha1.ConditionProgressing, v1alpha1.ConditionStorageReady} {
		meta.SetStatusCondition(&b.Status.Conditions, metav1.Condition{Type: kind, Status: metav1.ConditionFalse, Reason: reason, Message: "the operator's message"})
	}
	w.put(b)
}

// The command checks the PVCs itself, because an older operator would stop the pods.
func TestHibernateRefusesToDestroyVolumes(t *testing.T) {
	w := newTestEnv(t)
	w.terminateClaim(1)
	w.reclaim("pv-1", corev1.PersistentVolumeReclaimDelete)
	if r := w.fails("data-felix-1", "hibernate", "--wait", "--timeout", "1s"); r.stdout != "" || len(w.Changed()) > 0 {
		t.Fatalf("printed %q and changed %v", r.stdout, w.Changed())
	}
	w.reclaim("pv-1", corev1.PersistentVolumeReclaimRetain)
	if out := w.ok("hibernate"); !strings.Contains(out, "recreate") || w.broker().Spec.State != v1alpha1.StateHibernated {
		t.Errorf("with a retained volume: %s", out)
	}
	w.Deny("get persistentvolumes")
	w.fails("missing permission to get persistentvolumes", "hibernate")
}

func TestHibernateUsesStatusWithoutAccessToPVCs(t *testing.T) {
	w := newTestEnv(t)
	w.Deny("list persistentvolumeclaims")
	w.blocked(v1alpha1.StateReconcile, v1alpha1.ReasonClaimTerminating)
	w.fails("the operator's message", "hibernate")
}

func TestWakeFailsWhileRetainedVolumeHasNoPVC(t *testing.T) {
	w := newTestEnv(t)
	w.blocked(v1alpha1.StateHibernated, v1alpha1.ReasonClaimMissing)
	w.fails("the operator's message", "wake")
}

func TestRecoverExplainsHowToSaveVolumes(t *testing.T) {
	w := newTestEnv(t)
	w.terminateClaim(0)
	w.terminateClaim(2)
	golden(t, "recover-terminating.txt", w.ok("recover"))

	w = newTestEnv(t)
	w.blocked(v1alpha1.StateHibernated, v1alpha1.ReasonClaimMissing)
	if out := w.ok("recover"); !strings.Contains(out, "data-felix-7 (volume pv-7)") || strings.Contains(out, "volumes are retained") {
		t.Errorf("with a missing PVC: %s", out)
	}
}

func TestRecoverReportsUnreadableShards(t *testing.T) {
	w := newTestEnv(t)
	c := cluster()
	c.Brokers[1].Facts = &admin.BrokerFacts{Shards: &admin.ShardHealth{Unreadable: 1, Problem: "shop/default/images shard 0: \x1b[2Jversion 9"}}
	w.Brokers.Set(c, nil, nil)
	if out := w.ok("recover"); !strings.Contains(out, "version 9") || strings.Contains(out, "nothing to recover") || strings.Contains(out, "\x1b") {
		t.Errorf("%q", out)
	}
}

// The operator blocks the deletion of a FelixBroker that must retain a terminating PVC.
func TestRecreateReleasesTerminatingPVCs(t *testing.T) {
	w := newTestEnv(t)
	w.loseBrokers(false, []int32{1, 2}, nil)
	w.terminateClaim(0)
	w.Deny("delete felixbrokers")
	w.fails("missing permission", "recover", "--recreate", "--confirm", "lose all records of 2 streams of shop/felix", "--save", w.file("saved.yaml"))
	if got := w.broker().Spec.Storage.WhenDeleted; got != v1alpha1.ClaimDelete {
		t.Errorf("whenDeleted is %q", got)
	}
}

// blockDeletion leaves the FelixBroker terminating, with the operator's report of the cause.
func (w *testEnv) blockDeletion(reason, message string) {
	b := w.broker()
	b.DeletionTimestamp, b.Status.ObservedGeneration = new(metav1.Now()), b.Generation
	meta.SetStatusCondition(&b.Status.Conditions, metav1.Condition{
		Type: v1alpha1.ConditionProgressing, Status: metav1.ConditionFalse, Reason: reason, Message: message,
	})
	w.put(b)
}

// Only the operator can tell a user of one namespace that other namespaces use the brokers.
func TestRecreateExplainsDeletionThatOtherNamespacesBlock(t *testing.T) {
	const blocker = "deletion is blocked by streams and caches of other namespaces (team-a/events)"
	for _, c := range []struct {
		state           v1alpha1.State
		reason, message string
		cause           string
		waits           bool
	}{
		{v1alpha1.StateReconcile, v1alpha1.ReasonDeleting, blocker, blocker, false},
		{v1alpha1.StatePaused, v1alpha1.ReasonPaused, "spec.state is Paused", "if other namespaces use it", true},
		{v1alpha1.StateReconcile, v1alpha1.ReasonFailed, "quota exceeded", "if other namespaces use it", true},
	} {
		w := newTestEnv(t)
		w.loseBrokers(false, []int32{1, 2}, nil)
		w.terminateClaim(0)
		b := w.broker()
		b.Spec.State = c.state
		w.put(b)
		w.Intercept = func(out http.ResponseWriter, r *http.Request, permission, _ string) bool {
			switch {
			case permission == "list felixstreams" && !strings.Contains(r.URL.Path, "/namespaces/"):
				kubetest.Fail(out, http.StatusForbidden, "Forbidden", "felixstreams is forbidden")
			case permission == "delete felixbrokers":
				w.blockDeletion(c.reason, c.message)
			default:
				return false
			}
			return true
		}
		r := w.run("recover", "--recreate", "--confirm", "lose all records of 2 streams of shop/felix", "--save", w.file("saved.yaml"), "--timeout", "2s")
		if waited := strings.Contains(r.stderr, "--timeout"); r.status == 0 || waited != c.waits {
			t.Errorf("recreate with reason %s: got status %d and timeout %t, want a failure and timeout %t", c.reason, r.status, waited, c.waits)
		}
		for _, want := range []string{c.cause, `"whenDeleted":"Retain"`, "kubectl delete pod felix-0 -n shop", "kubectl create -f"} {
			if !strings.Contains(r.stderr, want) {
				t.Errorf("recreate with reason %s: got %q, want %q in it", c.reason, r.stderr, want)
			}
		}
	}
}

func TestRecreateShowsWhyTheOperatorBlocksTheDeletion(t *testing.T) {
	const blocker = "deletion is blocked by streams and caches of other namespaces (team-a/events)"
	w := newTestEnv(t)
	w.loseBrokers(false, []int32{1, 2}, nil)
	w.Intercept = func(_ http.ResponseWriter, _ *http.Request, permission, _ string) bool {
		if permission != "delete felixbrokers" {
			return false
		}
		w.blockDeletion(v1alpha1.ReasonDeleting, blocker)
		return true
	}
	r := w.run("recover", "--recreate", "--confirm", "lose all records of 2 streams of shop/felix", "--save", w.file("saved.yaml"), "--timeout", "2s")
	if r.status == 0 || !strings.Contains(r.stderr, blocker) {
		t.Errorf("recreate: got status %d and %q, want a failure with %q", r.status, r.stderr, blocker)
	}
}
