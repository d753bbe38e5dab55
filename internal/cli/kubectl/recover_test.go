package kubectl

import (
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/kubectl/kube/kubetest"
)

// loseBrokers marks brokers as down. Those in away keep their volumes, and those in gone lose them.
func (w *testEnv) loseBrokers(governed bool, away []int32, gone []int32) {
	w.t.Helper()
	b, c := broker(), cluster()
	b.Status.Conditions[0].Status, b.Status.Conditions[0].Reason = "False", "QuorumLost"
	w.put(b)
	for _, n := range append(slices.Clone(away), gone...) {
		w.put(pod(b, n, false))
		c.Brokers[n].Up = false
		for g := range c.Groups {
			c.Groups[g].Members[n].Up = false
		}
	}
	for _, n := range gone {
		lost := claim(b, n)
		lost.Status.Phase = corev1.ClaimLost
		w.put(lost)
	}
	if !governed {
		c.Leader, c.Problem = "", "no leader"
	}
	w.Brokers.Set(c, []admin.Stream{{
		Spec:   admin.StreamSpec{Name: admin.Name{Tenant: "shop", Namespace: "default", Stream: "images"}},
		Shards: []admin.Shard{{Shard: 0, Owner: "felix-2"}},
	}}, nil)
}

func TestRecoverPrintsDiagnosis(t *testing.T) {
	w := newTestEnv(t)
	golden(t, "recover-whole.txt", w.ok("recover"))
	w.loseBrokers(true, []int32{2}, nil)
	golden(t, "recover-degraded.txt", w.ok("recover"))
	w.loseBrokers(false, []int32{1, 2}, nil)
	golden(t, "recover-majority-away.txt", w.ok("recover"))
	w.loseBrokers(false, nil, []int32{1, 2})
	golden(t, "recover-majority-gone.txt", w.ok("recover"))
	if changed := w.Changed(); len(changed) > 0 {
		t.Errorf("looking has changed %v", changed)
	}
}

// Restoring only some volumes can leave each Raft group at a different point in time.
func TestRecoverAdvisesRestoringAllVolumes(t *testing.T) {
	w := newTestEnv(t)
	outputs := map[string]string{"help": w.ok("recover", "--help")}
	w.loseBrokers(false, []int32{1, 2}, nil)
	outputs["majority down"] = w.ok("recover")
	w.loseBrokers(false, nil, []int32{1, 2})
	outputs["majority lost"] = w.ok("recover")
	for name, out := range outputs {
		for _, want := range []string{
			"restore the volumes of all brokers from the same backup",
			"including those that survived",
			"each Raft group keeps one history and quarantines the other",
			"--survivor felix-0",
		} {
			if !strings.Contains(out, want) {
				t.Errorf("%s: output lacks %q:\n%s", name, want, out)
			}
		}
	}
}

func TestGiveUp(t *testing.T) {
	w := newTestEnv(t)
	w.fails("felix-2 is up", "recover", "--give-up", "felix-2")
	w.loseBrokers(true, []int32{2}, nil)
	r := w.runWith("yes\n", "recover", "--give-up", "felix-2")
	if r.status == 0 || !strings.Contains(r.stderr, "shard shop/default/images#0, which only this broker stores") || len(w.Changed()) > 0 {
		t.Fatalf("not confirmed: %+v, changed %v", r, w.Changed())
	}
	if r := w.runWith("lose the volume of felix-2\n", "recover", "--give-up", "felix-2"); r.status != 0 {
		t.Fatalf("confirmed: %+v", r)
	}
	if got, want := w.Changed(), []string{"delete persistentvolumeclaims/data-felix-2", "delete pods/felix-2"}; !slices.Equal(got, want) {
		t.Errorf("changed %v, want %v", got, want)
	}
	w.loseBrokers(true, []int32{1}, nil) // felix-2 is permanently lost
	c := cluster()
	for g := range c.Groups {
		c.Groups[g].Members[1].Up, c.Groups[g].Members[2].Up = false, false
	}
	c.Brokers[1].Up = false
	w.Brokers.Set(c, nil, nil)
	w.fails("has no quorum without felix-1", "recover", "--give-up", "felix-1")
	w.loseBrokers(false, []int32{1, 2}, nil)
	w.fails("has no quorum", "recover", "--give-up", "felix-1")
}

func TestRecreate(t *testing.T) {
	w := newTestEnv(t)
	w.fails("--recreate requires confirmed quorum loss", "recover", "--recreate")
	w.loseBrokers(true, []int32{2}, nil)
	w.fails("--recreate requires confirmed quorum loss", "recover", "--recreate")
	w.loseBrokers(false, nil, []int32{1, 2})
	w.Brokers.SetUnreachable(true) // felix-0 is ready but no broker responds, so the quorum state is unknown
	w.fails("--recreate requires confirmed quorum loss", "recover", "--recreate")
	w.Brokers.SetUnreachable(false)
	w.fails("not confirmed, nothing was changed", "recover", "--recreate")
	w.fails("not confirmed, nothing was changed", "recover", "--recreate", "--confirm", "yes")
	if changed := w.Changed(); len(changed) > 0 {
		t.Fatalf("changed %v", changed)
	}
	file := w.file("saved.yaml")
	out := w.ok("recover", "--recreate", "--confirm", "lose all records of 2 streams of shop/felix", "--save", file)
	if !strings.Contains(out, "was recreated") {
		t.Errorf("recreate: %s", out)
	}
	want := []string{
		"patch felixbrokers/felix", "delete felixbrokers/felix", "delete persistentvolumeclaims/data-felix-0", "delete persistentvolumeclaims/data-felix-1",
		"delete persistentvolumeclaims/data-felix-2", "create felixbrokers/felix",
	}
	if got := w.Changed(); !slices.Equal(got, want) {
		t.Errorf("changed %v, want %v", got, want)
	}
	b := w.broker()
	if b.Status.ClusterID != "" || b.UID == "uid-felix" || b.Spec.Storage.Size.String() != "10Gi" || b.Spec.DeletionPolicy == v1alpha1.BrokerDelete {
		t.Errorf("made again: %+v", b)
	}
	saved, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(saved), "kind: FelixBroker") {
		t.Errorf("saved %q, %v", saved, err)
	}
}

// FelixCaches block the deletion of a FelixBroker as FelixStreams do, even if the user cannot list them.
func TestRecreateWithOnlyCaches(t *testing.T) {
	for _, c := range []struct{ deny, loss string }{
		{"", "all entries of cache sessions (Durable, last reported size 1Ki)"},
		{"list felixcaches", "all caches and their entries"},
	} {
		w := newTestEnv(t)
		for _, name := range []string{"orders", "images"} {
			s := stream(name)
			s.Spec.BrokerRef.Name = "other"
			w.put(s)
		}
		w.put(sessions())
		w.loseBrokers(false, []int32{1, 2}, nil)
		w.Deny(c.deny, "delete felixbrokers") // stop the command after the patch
		r := w.run("recover", "felix", "--recreate", "--confirm", "lose all records of 0 streams of shop/felix", "--save", w.file("saved.yaml"))
		if !strings.Contains(r.stderr, c.loss) {
			t.Errorf("want the loss %q: %+v", c.loss, r)
		}
		if got := w.broker().Spec.DeletionPolicy; got != v1alpha1.BrokerDelete {
			t.Errorf("deletionPolicy is %q", got)
		}
	}
}

// The operator neither deletes a FelixBroker that other namespaces use, nor their volumes. A user who administers only the
// brokers' namespace cannot list those namespaces' objects.
func TestRecreateWithSharedStreams(t *testing.T) {
	const phrase = "lose all records of 0 streams of shop/felix"
	for _, c := range []struct {
		listable     bool
		phrase, loss string
	}{
		{true, phrase + " and 1 of other namespaces", "all contents of stream events of namespace team-a"},
		{false, phrase, "all streams and caches of other namespaces"},
	} {
		w := newTestEnv(t)
		for _, name := range []string{"orders", "images"} {
			s := stream(name)
			s.Spec.BrokerRef.Name = "other"
			w.put(s)
		}
		shared := stream("events")
		shared.Namespace, shared.Spec.BrokerRef.Namespace, shared.Status.StreamID = "team-a", "shop", "id"
		w.loseBrokers(false, []int32{1, 2}, nil)
		b := w.broker()
		b.Spec.Storage.WhenDeleted = v1alpha1.ClaimDelete
		w.put(b)
		var deleted atomic.Pointer[v1alpha1.FelixBroker]
		w.Intercept = func(out http.ResponseWriter, r *http.Request, permission, _ string) bool {
			if permission == "delete felixbrokers" {
				deleted.Store(w.broker())
			}
			switch {
			case permission != "list felixstreams" || strings.Contains(r.URL.Path, "/namespaces/"):
				return false
			case c.listable:
				out.Header().Set("Content-Type", "application/json")
				list := v1alpha1.FelixStreamList{Items: []v1alpha1.FelixStream{*shared}}
				list.APIVersion, list.Kind = shared.APIVersion, "FelixStreamList"
				if err := json.NewEncoder(out).Encode(list); err != nil {
					t.Errorf("write the list: %v", err)
				}
			default:
				kubetest.Fail(out, http.StatusForbidden, "Forbidden", "felixstreams is forbidden")
			}
			return true
		}
		r := w.run("recover", "felix", "--recreate", "--confirm", c.phrase, "--save", w.file("saved.yaml"))
		if r.status != 0 || !strings.Contains(r.stderr, c.loss) {
			t.Errorf("recreate: got %+v, want success and the loss %q", r, c.loss)
			continue
		}
		if spec := deleted.Load().Spec; spec.DeletionPolicy != v1alpha1.BrokerDelete || spec.Storage.WhenDeleted != v1alpha1.ClaimRetain {
			t.Errorf("delete the FelixBroker: got deletionPolicy %q and whenDeleted %q, want Delete and Retain", spec.DeletionPolicy, spec.Storage.WhenDeleted)
		}
		if got := w.broker().Spec.Storage.WhenDeleted; got != v1alpha1.ClaimDelete || !slices.Contains(w.Changed(), "delete persistentvolumeclaims/data-felix-0") {
			t.Errorf("recreate: got whenDeleted %q after %q, want the original policy and deleted PVCs", got, w.Changed())
		}
	}
}

// A user who cannot query the brokers cannot recreate them.
func TestRecreateRequiresAccessToBrokers(t *testing.T) {
	w := newTestEnv(t)
	w.loseBrokers(false, nil, []int32{0, 1, 2})
	w.Deny("get secrets")
	w.fails("it is not known whether", "recover", "--recreate")
	w.Deny("list persistentvolumeclaims")
	w.fails("missing permission to list persistentvolumeclaims", "recover", "--recreate")
}

func TestRecoverAgreesWithOperatorOnDeletedNodes(t *testing.T) {
	w := newTestEnv(t)
	w.loseBrokers(false, []int32{0, 1, 2}, nil)
	b := w.broker()
	for i := range b.Status.Brokers {
		b.Status.Brokers[i].VolumeLost = "the volume is on node n, which no longer exists"
	}
	w.put(b)
	if out := w.ok("recover"); !strings.Contains(out, "0 with an intact volume") || !strings.Contains(out, "node n, which no longer exists") {
		t.Error(out)
	}
}

func TestPendingPVCIsNotLost(t *testing.T) {
	w := newTestEnv(t)
	w.loseBrokers(false, []int32{1, 2}, nil)
	for _, n := range []int32{1, 2} {
		c := claim(broker(), n)
		c.Status.Phase = corev1.ClaimPending
		w.put(c)
	}
	if out := w.ok("recover"); !strings.Contains(out, "felix-1: pending") || strings.Contains(out, "lost") || strings.Contains(out, "--recreate") {
		t.Error(out)
	}
}

func TestRecoverNamesLostStreams(t *testing.T) {
	w, c := newTestEnv(t), cluster()
	c.LostStreams = []string{"shop/default/images"}
	w.Brokers.Set(c, nil, nil)
	if out := w.ok("recover"); strings.Contains(out, "nothing to recover") || !strings.Contains(out, "stream shop/default/images: ") {
		t.Error(out)
	}
}

const survivorPhrase = "keep only the data of shop/felix-0"

// decideRecovery records in advance the operator's result for the first request to recover from felix-0.
func (w *testEnv) decideRecovery(phase v1alpha1.OperationPhase) {
	w.loseBrokers(false, []int32{1}, []int32{2})
	b := w.broker()
	b.Status.Recovery = &v1alpha1.RecoveryStatus{
		Request:         v1alpha1.Recovery{ClusterID: b.Status.ClusterID, Survivor: "felix-0", Attempt: 1},
		OperationStatus: v1alpha1.OperationStatus{Phase: phase, Message: "the operator's reason"},
	}
	w.put(b)
}

func TestForcedRecoveryGuards(t *testing.T) {
	w := newTestEnv(t)
	w.fails("requires confirmed quorum loss", "recover", "--survivor", "felix-0", "--confirm", survivorPhrase)
	w.decideRecovery(v1alpha1.OperationFailed)
	w.fails("is not a pod", "recover", "--survivor", "felix-9")
	w.fails("has no data", "recover", "--survivor", "felix-2")
	for _, text := range []string{"not confirmed", "even if they were acknowledged", "images#0, which only felix-2 stores", "felix-1, whose volume still exists"} {
		w.fails(text, "recover", "--survivor", "felix-0", "--confirm", "yes")
	}
	if changed := w.Changed(); len(changed) > 0 {
		t.Fatalf("changed %v", changed)
	}
	w.fails("the operator's reason", "recover", "--survivor", "felix-0", "--confirm", survivorPhrase)
	b := w.broker()
	b.Status.Recovery.Phase = v1alpha1.OperationRunning
	w.put(b)
	w.fails("from felix-0 is already in progress", "recover", "--survivor", "felix-1")
}
