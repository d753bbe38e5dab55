package plan

import (
	"slices"
	"testing"
	"time"
)

// Only a drain or a restart discards Memory records or removes a voter.
func TestCordonWithdrawnAtAnyMomentLeavesNoTrace(t *testing.T) {
	for passes := range 20 {
		s := onLocalVolumes(t, 3)
		c, b := s.w.claims[1], s.w.cluster.brokers["felix-1"]
		for pass := range passes + 10 {
			c.cordoned = pass < passes
			for _, a := range s.reconcile(100).Actions {
				switch a.(type) {
				case Cordon, MarkClaim, Undrain, Balance:
				default:
					t.Fatalf("cordon for %d reconciles: got action %q, want only reversible actions", passes, a)
				}
			}
			s.w.step()
		}
		if done(t, s, 50); b.cordoned || c.drained {
			t.Errorf("cordon for %d reconciles: broker cordoned %t, PVC marked %t; want neither", passes, b.cordoned, c.drained)
		}
	}
}

func TestCordonedVoterIsNotReleasedWhileAnotherBrokerIsDown(t *testing.T) {
	s := onLocalVolumes(t, 3)
	s.w.claims[1].cordoned = true
	s.settle(50)
	p := Next(observed(s, func(o *Observed) {
		unready(o, 2, time.Second, "")
		down(o, "felix-2")
	}), s.want)
	if len(p.Drained) > 0 {
		t.Errorf("released pods while felix-2 is down: got %v, want none", p.Drained)
	}
}

// Each node is drained as soon as the previous one is deleted.
func TestNodesAreReplacedOneAfterAnother(t *testing.T) {
	for _, unfinalized := range []bool{false, true} {
		s := onLocalVolumes(t, 3)
		s.w.cluster.unfinalized = unfinalized
		for ordinal := range int32(3) {
			c := s.w.claims[ordinal]
			c.cordoned, c.doomed = true, true
			for passes := 0; c.doomed; passes++ {
				if p, _ := s.settle(1); passes == 50 {
					t.Fatalf("unfinalized %t: drain of node %d: got waits %v, want an eviction", unfinalized, ordinal, p.Waits)
				}
			}
		}
		done(t, s, 50)
		if got := slices.Contains(s.log, "drain broker felix-1"); got != unfinalized {
			t.Errorf("unfinalized %t: broker drained: got %t, want %t\n%s", unfinalized, got, unfinalized, s)
		}
	}
}
