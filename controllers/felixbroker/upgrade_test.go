package felixbroker

import (
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
)

func TestOperatorFinalizesADayAfterTheRollout(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	if s := b.broker().Status.Format; s != nil {
		t.Fatalf("brokers without finalization have status.format %+v", s)
	}
	sim := b.world.Sim(b.key)
	sim.SetFormat(6, 7)
	expect := func(after time.Duration, finalized int) {
		t.Helper()
		b.clock.SetTime(b.clock.Now().Add(after))
		b.reconcile()
		if s := b.broker().Status.Format; sim.Peek().Format.Finalized != finalized || int(s.Finalized) != finalized || s.Supported != 7 {
			t.Fatalf("the brokers report %+v and status.format is %+v, want version %d", sim.Peek().Format, s, finalized)
		}
	}
	expect(0, 6)
	expect(23*time.Hour, 6)
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.UpdateStrategy.Finalize = v1alpha1.FinalizeManual })
	expect(2*time.Hour, 6)
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.UpdateStrategy.Finalize = "" })
	expect(0, 7)
	b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonComplete)
}
