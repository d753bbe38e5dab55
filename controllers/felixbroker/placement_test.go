package felixbroker

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/autoscale"
	"felix.dev/felix/controllers/plan"
)

func TestPlacementSettingsApplyAfterFinalizingWithoutRestart(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	sim := b.world.Sim(b.key)
	sim.SetFormat(6, 7)
	sim.SetRebalance(admin.Rebalance{Rebalancing: admin.Rebalancing{Automatic: true}})
	template := b.set().Spec.Template
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) {
		s.Quorum, s.AutoRebalance = &v1alpha1.Quorum{Groups: new(int32(12))}, new(false)
	})
	b.wantCondition(v1alpha1.ConditionSupported, "False", v1alpha1.ReasonNotSupported)

	b.clock.SetTime(b.clock.Now().Add(25 * time.Hour))
	for range 5 {
		b.reconcile()
	}
	if st := sim.Peek(); len(st.Groups) != 13 || st.Rebalancing.Automatic {
		t.Errorf("%d groups with the metadata group, and %+v", len(st.Groups), st.Rebalancing)
	}
	b.wantCondition(v1alpha1.ConditionSupported, "True", v1alpha1.ReasonAsExpected)
	b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonComplete)
	if diff := cmp.Diff(template, b.set().Spec.Template); diff != "" {
		t.Errorf("the pod template changed:\n%s", diff)
	}
}

func TestAutoscalerReportsHotShard(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(autoscaled(v1alpha1.AutoscalingInternal), func(b *v1alpha1.FelixBroker) {
		b.Spec.Autoscaling.Metrics = []v1alpha1.AutoscalingMetric{{Type: autoscale.Ingress, Target: resource.MustParse("100")}}
	}))
	b.ready()
	sim := b.world.Sim(b.key)
	sim.SetFormat(7, 7)
	start := b.clock.Now()
	run := func(r admin.Rebalance) {
		sim.SetRebalance(r)
		for range 5 {
			b.clock.SetTime(b.clock.Now().Add(10 * time.Second))
			for node, rate := range map[string]uint64{"fx-0": 90, "fx-1": 260, "fx-2": 90} {
				sim.SetFacts(node, admin.BrokerFacts{Load: &admin.Load{At: b.clock.Now(), IngressBytes: rate * uint64(b.clock.Since(start).Seconds())}})
			}
			b.reconcile()
		}
		b.wantReplicas(3)
	}
	run(admin.Rebalance{Moves: []admin.RebalanceMove{{State: admin.MoveRunning, Reason: "balance"}}})
	b.wantCondition(v1alpha1.ConditionAutoscalingActive, "False", v1alpha1.ReasonRebalancing)
	run(admin.Rebalance{Limits: []admin.RebalanceLimit{{Kind: admin.LimitHotShard, Broker: "fx-1"}}})
	b.wantCondition(v1alpha1.ConditionAutoscalingActive, "False", v1alpha1.ReasonScalingIneffective)
}

func TestWhatCountsAsRebalancing(t *testing.T) {
	s := &snapshot{
		pods:    []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "fx-0"}}, {ObjectMeta: metav1.ObjectMeta{Name: "fx-1"}}},
		cluster: &admin.ClusterStatus{Brokers: []admin.ClusterBroker{{Node: "fx-0"}, {Node: "fx-1", Up: true, Usage: &admin.BrokerUsage{}}}},
	}
	move := func(state, reason, problem string) admin.Rebalance {
		return admin.Rebalance{Moves: []admin.RebalanceMove{{State: state, Reason: reason, Problem: problem}}}
	}
	paused := func(node string) admin.Rebalance {
		return admin.Rebalance{Limits: []admin.RebalanceLimit{{Kind: admin.LimitPaused, Broker: node}}}
	}
	for name, c := range map[string]struct {
		plan admin.Rebalance
		want bool
	}{
		"waiting move": {move(admin.MoveWaiting, "traffic", ""), true},
		"blocked move": {move(admin.MoveBlocked, "pin", ""), false},
		"failing move": {move(admin.MoveRunning, "balance", "connection refused"), false},
		"drain":        {move(admin.MoveRunning, "drain", ""), false},
		"new broker":   {paused("fx-1"), true},
		"broker down":  {paused("fx-0"), false},
	} {
		if got := placementOf(s, &c.plan).Rebalancing; got != c.want {
			t.Errorf("%s: rebalancing is %t", name, got)
		}
	}
}

func TestWarningPrecedesDrainOfMemoryShards(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	b.takeEvent("")
	sim := b.world.Sim(b.key)
	sim.SetUnreachable(true)
	e := &executor{Reconciler: b.r, broker: b.broker(), cluster: sim}
	if err := e.executeAll(t.Context(), []plan.Action{plan.Drain{Node: "fx-2", Discards: "the records"}}); err == nil {
		t.Error("an unreachable broker was drained")
	}
	if !b.takeEvent("Warning " + eventDiscardingRecords) {
		t.Error("no warning was recorded before the request")
	}
}
