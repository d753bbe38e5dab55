package plan

import (
	"testing"

	"felix.dev/felix/api/v1alpha1"
)

func setClockProblem(o *Observed, node string) {
	for i := range o.Cluster.Brokers {
		if b := &o.Cluster.Brokers[i]; b.Node == node {
			b.ClockProblem = "the host's clock is wrong"
		}
	}
}

func plannedTransfers(p Plan) (all []Transfer) {
	for _, action := range p.Actions {
		if a, ok := action.(TransferLeaders); ok {
			all = append(all, a.Transfers...)
		}
	}
	return all
}

func TestBrokerWithClockProblemIsTheLastChoiceOfLeader(t *testing.T) {
	s := settled(t, 3)
	spread(s, "felix-2")
	change(s, template{})
	s.w.set.fresh = 0
	o := observed(s, nil)
	before := plannedTransfers(Next(o, s.want))
	if len(before) == 0 {
		t.Fatal("no transfer is planned")
	}
	setClockProblem(&o, before[0].To)
	for _, tr := range plannedTransfers(Next(o, s.want)) {
		if tr.To == before[0].To {
			t.Errorf("group %d is transferred to the broker with the clock problem", tr.Group)
		}
	}
	for i := range o.Cluster.Brokers {
		setClockProblem(&o, o.Cluster.Brokers[i].Node)
	}
	if got := plannedTransfers(Next(o, s.want)); len(got) != len(before) {
		t.Errorf("with a problem on every broker, the transfers are %v, want %v", got, before)
	}
}

func TestHibernationTransfersNothingToABrokerWithClockProblem(t *testing.T) {
	s := settled(t, 3)
	spread(s, "felix-2")
	s.want.State = v1alpha1.StateHibernated
	o := observed(s, nil)
	if p := Next(o, s.want); len(plannedTransfers(p)) != 1 {
		t.Fatalf("with correct clocks: %v", texts(p.Actions))
	}
	setClockProblem(&o, "felix-0")
	if p := Next(o, s.want); len(p.Actions) != 1 || len(plannedTransfers(p)) != 0 {
		t.Errorf("with a clock problem: %v", texts(p.Actions))
	}
}
