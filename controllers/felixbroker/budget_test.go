package felixbroker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
)

// soleCopiesFixture returns a single broker, whose Raft groups are sole copies, on a volume with the given affinity key.
// The volume appears after the broker is ready, so that the next reconcile is the first to need a budget.
func soleCopiesFixture(t *testing.T, key string) *fixture {
	t.Helper()
	b, volume := singleBrokerFixture(t), volumeWith(key)
	volume.Name = "pv-0"
	b.must(b.api.Create(b.Context(), volume))
	b.r.pollStates.forget(b.broker().UID)
	return b
}

// rejectClosedBudgets makes the API server reject a budget with maxUnavailable 0, as a cluster policy can.
func (b *fixture) rejectClosedBudgets() {
	b.Helper()
	api, ok := b.api.(client.WithWatch)
	if !ok {
		b.Fatal("the fake client cannot be intercepted")
	}
	b.r.cfg.Client = interceptor.NewClient(api, interceptor.Funcs{
		Apply: func(ctx context.Context, c client.WithWatch, o runtime.ApplyConfiguration, opts ...client.ApplyOption) error {
			text, err := json.Marshal(o)
			b.must(err)
			if strings.Contains(string(text), `"maxUnavailable":0`) {
				return apierrors.NewForbidden(policyv1.Resource("poddisruptionbudgets"), "fx", errors.New("denied by no-blocking-budgets"))
			}
			return c.Apply(ctx, o, opts...)
		},
	})
}

func (b *fixture) wantSoleCopies(want v1alpha1.SoleCopiesState) {
	b.Helper()
	if got := b.broker().Status.Brokers[0].SoleCopies; got != want {
		b.Errorf("status.brokers[0].soleCopies: got %q, want %q", got, want)
	}
}

func TestRejectedBudgetIsReportedAsUnsafe(t *testing.T) {
	for _, state := range []v1alpha1.State{v1alpha1.StateReconcile, v1alpha1.StatePaused} {
		t.Run(string(state), func(t *testing.T) {
			b := soleCopiesFixture(t, "hostname")
			b.rejectClosedBudgets()
			b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.State = state })
			b.wantCondition(v1alpha1.ConditionDrainSafe, "False", v1alpha1.ReasonBudgetNotApplied)
			b.wantCondition(v1alpha1.ConditionHealthy, "False", v1alpha1.ReasonBudgetNotApplied)
			b.wantSoleCopies(v1alpha1.SoleCopiesUnprotected)
			if !brokersHealthy(b.broker()) {
				t.Error("brokersHealthy: got false, want true, so that a restore can start")
			}
			got := meta.FindStatusCondition(b.broker().Status.Conditions, v1alpha1.ConditionDrainSafe).Message
			for _, want := range []string{"fx-0", "destroy data", "as Draining", "denied by no-blocking-budgets"} {
				if !strings.Contains(got, want) {
					t.Errorf("message of DrainSafe: got %q, want it to contain %q", got, want)
				}
			}

			b.r.cfg.Client = b.api
			b.reconcile()
			b.wantCondition(v1alpha1.ConditionDrainSafe, "True", v1alpha1.ReasonSoleCopies)
			b.wantCondition(v1alpha1.ConditionHealthy, "True", v1alpha1.ReasonAsExpected)
			b.wantSoleCopies(v1alpha1.SoleCopiesProtected)
		})
	}
}

func TestRejectedBudgetIsReportedWhenQuorumNeedsIt(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	b.rejectClosedBudgets()
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionDrainSafe, "True", v1alpha1.ReasonAsExpected)
	b.stop("fx-2")
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionDrainSafe, "False", v1alpha1.ReasonBudgetNotApplied)
}

func TestDrainSafeNamesWhatLeavesSoleCopiesUnprotected(t *testing.T) {
	forbidden := apierrors.NewForbidden(corev1.Resource("any"), "", errors.New("no role"))
	for name, c := range map[string]struct {
		key    string
		change func(*fixture, *v1alpha1.FelixBrokerSpec)
		want   string // status and reason of DrainSafe, and status.brokers[0].soleCopies
	}{
		"zonal disk": {corev1.LabelTopologyZone, func(*fixture, *v1alpha1.FelixBrokerSpec) {}, "True AsExpected "},
		"Keep": {"hostname", func(_ *fixture, s *v1alpha1.FelixBrokerSpec) {
			s.Storage.WhenCordoned = v1alpha1.CordonKeep
		}, "False KeepPolicy Kept"},
		"nothing is readable": {corev1.LabelTopologyZone, func(b *fixture, _ *v1alpha1.FelixBrokerSpec) {
			b.r.cfg.Live = brokenReader{Reader: b.api, nodes: forbidden, volumes: forbidden}
		}, "False DrainsUnguarded Unprotected"},
		"pending pod": {"hostname", func(b *fixture, _ *v1alpha1.FelixBrokerSpec) {
			var pod corev1.Pod
			b.read("fx-0", &pod)
			pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
			b.must(b.api.Status().Update(b.Context(), &pod))
		}, "False PodNotReady Unprotected"},
		"hibernating": {"hostname", func(_ *fixture, s *v1alpha1.FelixBrokerSpec) { s.State = v1alpha1.StateHibernated }, "Unknown Unknown Unprotected"},
		"no pod": {"hostname", func(b *fixture, _ *v1alpha1.FelixBrokerSpec) {
			var pod corev1.Pod
			b.read("fx-0", &pod)
			b.must(b.api.Delete(b.Context(), &pod))
		}, "False PodNotReady Unprotected"},
	} {
		b := soleCopiesFixture(t, c.key)
		b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { c.change(b, s) })
		s := b.broker().Status
		safe := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionDrainSafe)
		if got := fmt.Sprintf("%s %s %s", safe.Status, safe.Reason, s.Brokers[0].SoleCopies); got != c.want {
			t.Errorf("%s: got %q (%s), want %q", name, got, safe.Message, c.want)
		}
	}
}

func TestDrainSafeDoesNotAdviseACordonThatTheOperatorCannotSee(t *testing.T) {
	b := soleCopiesFixture(t, "hostname")
	b.r.cfg.Live = brokenReader{Reader: b.api, nodes: apierrors.NewForbidden(corev1.Resource("nodes"), "", errors.New("no role"))}
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Storage.WhenCordoned = v1alpha1.CordonEvacuate })
	b.wantCondition(v1alpha1.ConditionDrainSafe, "True", v1alpha1.ReasonSoleCopies)
	got := meta.FindStatusCondition(b.broker().Status.Conditions, v1alpha1.ConditionDrainSafe).Message
	if want := "kubectl felix replace-volume"; !strings.Contains(got, want) || strings.Contains(got, "once the node is cordoned") {
		t.Errorf("message of DrainSafe: got %q, want it to advise %q instead of a cordon", got, want)
	}
}
