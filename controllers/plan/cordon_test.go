package plan

import (
	"slices"
	"strings"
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

func TestWithdrawnDrainReturnsToCordon(t *testing.T) {
	for name, request := range map[string]func(w *testEnv, on bool){
		"second cordon": func(w *testEnv, on bool) { w.claims[2].cordoned = on },
		"replacement":   func(w *testEnv, on bool) { w.claims[1].replace = on },
	} {
		s := onLocalVolumes(t, 3)
		b := s.w.cluster.brokers["felix-1"]
		s.w.claims[1].cordoned = true
		request(s.w, true)
		for passes := 0; !b.draining; passes++ {
			if p, _ := s.settle(1); passes == 50 {
				t.Fatalf("%s: got waits %v, want a drain", name, p.Waits)
			}
		}
		request(s.w, false)
		if a, ok := first(Next(observed(s, func(o *Observed) { o.CannotCordon = true }), s.want)).(Cordon); ok {
			t.Errorf("%s withdrawn, with a client that cannot cordon: got %q, want the drain to continue", name, a)
		}
		from := len(s.log)
		p, _ := s.settle(50)
		got := slices.DeleteFunc(slices.Clone(s.log[from:]), func(line string) bool { return !strings.HasSuffix(line, "broker felix-1") })
		if !slices.Equal(got, []string{"cordon broker felix-1"}) || !s.w.cluster.hasReplica("felix-1") {
			t.Errorf("%s withdrawn: got actions %q, want one cordon that restores the replicas\n%s", name, got, s)
		}
		check(t, p, nil, "Draining", "may be evicted")
	}
}

func TestRebuildAfterEvictionIsNoStall(t *testing.T) {
	s := onLocalVolumes(t, 5)
	s.w.claims[1].cordoned = true
	s.settle(50)
	check(t, Next(observed(s, func(o *Observed) {
		unready(o, 1, 2*time.Minute, "Unschedulable")
		down(o, "felix-1")
		o.Pods[1].Created = o.Now.Add(-2 * time.Minute)
		o.Claims[1].Cordoned, o.Claims[1].Lost = "", "its node was deleted"
		brokerOf(o, "felix-4").InSync = false
	}), s.want), nil, "WaitingForSync", "felix-4 is not in sync")
}
