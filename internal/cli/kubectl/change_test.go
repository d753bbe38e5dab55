package kubectl

import (
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/cli/kubectl/decide"
)

func (w *testEnv) broker() *v1alpha1.FelixBroker {
	w.t.Helper()
	var b v1alpha1.FelixBroker
	if !w.Object("felixbrokers", "felix", &b) {
		w.t.Fatal("there is no FelixBroker")
	}
	return &b
}

func TestStates(t *testing.T) {
	w := newTestEnv(t)
	for _, step := range []struct {
		verb, says string
		state      v1alpha1.State
	}{
		{"resume", "shop/felix is not paused", v1alpha1.StateReconcile},
		{"pause", "paused reconciliation of shop/felix", v1alpha1.StatePaused},
		{"pause", "shop/felix is already paused", v1alpha1.StatePaused},
		{"resume", "resumed reconciliation of shop/felix", v1alpha1.StateReconcile},
		{"hibernate", "are being stopped", v1alpha1.StateHibernated},
		{"wake", "are being started", v1alpha1.StateReconcile},
	} {
		if out := w.ok(step.verb); !strings.Contains(out, step.says) || w.broker().Spec.State != step.state {
			t.Errorf("%s: %q, state %s", step.verb, out, w.broker().Spec.State)
		}
	}
	w.ok("hibernate")
	w.fails("hibernated, not paused; use 'kubectl felix wake'", "resume")
	w.fails("is hibernated; run 'kubectl felix wake' first", "restart")
}

func TestRestart(t *testing.T) {
	w := newTestEnv(t)
	b := broker()
	for n := range int32(3) {
		p := pod(b, n, true)
		p.Annotations = map[string]string{decide.AnnotationRestart: "2026-11-30T12:00:00Z"}
		w.put(p)
	}
	out := w.ok("restart", "--wait")
	if !strings.Contains(out, "requested a rolling restart") || !strings.Contains(out, "all brokers have been restarted") {
		t.Errorf("restart: %s", out)
	}
	if got := w.broker().Spec.PodTemplate.Annotations[decide.AnnotationRestart]; got != "2026-11-30T12:00:00Z" {
		t.Errorf("annotation %q", got)
	}
}

// The status may come from a broker that has not learned of the drain yet.
func TestUndrainDoesNotRelyOnTheStatus(t *testing.T) {
	const want = "felix-2 is back in service\n"
	if got := newTestEnv(t).ok("drain", "felix-2", "--undo"); got != want {
		t.Errorf("drain --undo: got %q, want %q", got, want)
	}
}

func TestDrain(t *testing.T) {
	w := newTestEnv(t)
	w.fails("the operator would revert the drain of felix-2", "drain", "felix-2")
	w.fails("felix-9 is not a broker of shop/felix", "drain", "felix-9")
	out := w.ok("drain", "felix-2", "--pause")
	if !strings.Contains(out, "drained felix-2; to return it to service") || w.broker().Spec.State != v1alpha1.StatePaused {
		t.Errorf("drain: %s", out)
	}
	w.ok("drain", "felix-2", "--undo")
	var posts []string
	for _, c := range w.Brokers.Calls() {
		path, _, _ := strings.Cut(c, " {")
		posts = append(posts, path)
	}
	if want := []string{"POST /v1/cluster/brokers/felix-2/drain", "POST /v1/cluster/brokers/felix-2/undrain"}; !slices.Equal(posts, want) {
		t.Errorf("calls %v, want %v", posts, want)
	}
}

func TestTransferLeader(t *testing.T) {
	w := newTestEnv(t)
	if out := w.ok("transfer-leader", "0", "--to", "felix-2"); out != "group 0: leadership transferred from felix-1 to felix-2\n" {
		t.Errorf("one group: %q", out)
	}
	if out := w.ok("transfer-leader", "felix-0"); out != "group 2: leadership transferred from felix-0 to felix-1\n" {
		t.Errorf("all of one: %q", out)
	}
	w.fails("there is no group 9", "transfer-leader", "9")
	w.fails("--to requires a group", "transfer-leader", "felix-0", "--to", "felix-1")
	c := cluster()
	c.Groups[2].Members[1].Up, c.Groups[2].Members[2].CaughtUp = false, false
	w.Brokers.Set(c, nil, nil)
	w.fails("no other broker is eligible to lead groups [2]", "transfer-leader", "felix-0")
	w.fails("felix-1 cannot lead group 2 now", "transfer-leader", "2", "--to", "felix-1")
}

func TestHibernateWaitsForPods(t *testing.T) {
	w := newTestEnv(t)
	w.fails("hibernation did not finish within --timeout", "hibernate", "--wait", "--timeout", "100ms")
	b := w.broker()
	b.Status.Replicas = 0
	w.put(b)
	if out := w.ok("hibernate", "--wait"); !strings.Contains(out, "all brokers have stopped") {
		t.Errorf("output %q", out)
	}
}

func TestCommandsUseAutoscaledReplicaCount(t *testing.T) {
	w := newTestEnv(t)
	b := broker()
	b.Spec.Replicas, b.Spec.Autoscaling = new(int32(5)), &v1alpha1.Autoscaling{Mode: v1alpha1.AutoscalingInternal}
	w.put(b)
	golden(t, "recover-whole.txt", w.ok("recover"))
	if out := w.ok("status"); !strings.Contains(out, "3 of 3 brokers ready,") {
		t.Errorf("status:\n%s", out)
	}
	b.Spec.Replicas = new(int32(1))
	w.put(b)
	w.fails("the operator would revert the drain", "drain", "felix-2")
}
