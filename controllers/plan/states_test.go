package plan

import (
	"strings"
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

func TestHibernate(t *testing.T) {
	s := settled(t, 5)
	s.w.cluster.groups[0].leader = "felix-2"
	s.want.State = v1alpha1.StateHibernated
	var order []string
	for range 30 {
		if p := s.reconcile(100); len(p.Actions) == 0 && len(p.Waits) == 0 {
			break
		}
		for ordinal, p := range s.w.pods {
			if name := plainNode(ordinal); !p.going.IsZero() && !strings.Contains(strings.Join(order, " "), name) {
				order = append(order, name)
			}
		}
		s.w.step()
	}
	if len(s.w.pods) > 0 || s.w.set.replicas != 0 {
		t.Fatalf("%d pods, %d replicas", len(s.w.pods), s.w.set.replicas)
	}
	if len(order) != 5 || order[4] != "felix-0" || !strings.HasPrefix(s.log[0], "transfer leadership of 1 groups from broker felix-2") {
		t.Errorf("stopped in the order %v, after %s", order, s.log[0])
	}
	if p := s.reconcile(100); len(p.Actions)+len(p.Waits) > 0 || p.Replicas != 0 {
		t.Errorf("asleep: %+v", p)
	}
	s.want.State = v1alpha1.StateReconcile
	s.steps = nil
	done(t, s, 50)
	if s.steps[0] != "5" {
		t.Errorf("woken to %v", s.steps)
	}
}

// Hibernation proceeds whichever broker leads, and even without a leader.
func TestHibernateWithAnyLeader(t *testing.T) {
	s := settled(t, 3)
	s.want.State = v1alpha1.StateHibernated
	for name, change := range map[string]func(*Observed){
		"nobody answers":       func(o *Observed) { o.Cluster = nil },
		"the first is not fit": func(o *Observed) { o.Cluster.Leader = "felix-1"; down(o, "felix-0") },
		"the first is behind":  func(o *Observed) { o.Cluster.Leader = "felix-1"; o.Cluster.Groups[0].Members[0].CaughtUp = false },
		"the first leads":      func(o *Observed) { o.Cluster.Leader = "felix-0" },
		"it was tried for long": func(o *Observed) {
			o.Cluster.Leader = "felix-1"
			o.Memory.Transferred = map[string]time.Time{o.Pods[1].UID: {}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, Next(observed(s, change), s.want), []string{"set replicas from 3 to 1: spec.state is Hibernated"}, v1alpha1.ReasonHibernating)
		})
	}
	check(t, Next(observed(s, func(o *Observed) { o.StatefulSet.Replicas = 1 }), s.want), nil, v1alpha1.ReasonHibernating, "felix-1")
	check(t, Next(observed(s, func(o *Observed) { o.StatefulSet.Replicas, o.Pods = 0, o.Pods[:1] }), s.want), nil, v1alpha1.ReasonHibernating, "felix-0")
}

func TestQuorum(t *testing.T) {
	tests := []struct {
		name    string
		n       int32
		want    func(*Desired)
		change  func(*Observed)
		actions []string
		wait    string
	}{
		{"as it is", 5, nil, nil, nil, ""},
		{"more replicas", 5, func(d *Desired) { d.ReplicationFactor = 5 }, nil, []string{"set replication factor to 5 and metadata voters to 0…"}, v1alpha1.ReasonChangingQuorum},
		{"more voters", 5, func(d *Desired) { d.Voters = 5 }, nil, []string{"set replication factor to 0 and metadata voters to 5…"}, v1alpha1.ReasonChangingQuorum},
		{"both", 5, func(d *Desired) { d.Voters, d.ReplicationFactor = 5, 5 }, nil, []string{"set replication factor to 5 and metadata voters to 5…"}, v1alpha1.ReasonChangingQuorum},
		{"fewer replicas", 5, func(d *Desired) { d.ReplicationFactor = 1 }, nil, []string{"set replication factor to 1 and metadata voters to 0…"}, v1alpha1.ReasonChangingQuorum},
		{"fewer voters: never", 5, func(d *Desired) { d.Voters = 1 }, nil, nil, ""},
		{"a release that does not say how many vote", 5, func(d *Desired) { d.Voters = 5 }, func(o *Observed) { o.Cluster.Voters = 0 }, nil, ""},
		{"not in sync", 5, func(d *Desired) { d.ReplicationFactor = 1 }, func(o *Observed) { brokerOf(o, "felix-0").InSync = false }, nil, v1alpha1.ReasonWaitingForSync},
		// The broker count must never be lower than the replication factor.
		{"more replicas and more brokers: brokers first", 3, func(d *Desired) { d.ReplicationFactor, d.Replicas = 5, 5 }, nil, []string{"set replicas from 3 to 5"}, v1alpha1.ReasonScalingUp},
		{"fewer replicas and fewer brokers: replicas first", 5, func(d *Desired) { d.ReplicationFactor, d.Replicas, d.Voters = 1, 3, 1 }, nil, []string{"set replication factor to 1…"}, v1alpha1.ReasonChangingQuorum},
		{"a drain has not ended", 5, func(d *Desired) { d.ReplicationFactor = 5 }, func(o *Observed) {
			o.StatefulSet.Replicas, o.Pods = 4, o.Pods[:4]
			b := brokerOf(o, "felix-4")
			b.Draining, b.Replicas, b.Leads, b.Up = true, 0, 0, false
		}, nil, ""},
		{"a group has one too many", 5, nil, func(o *Observed) { o.Cluster.Groups[1].Target = o.Cluster.Groups[1].Target[:2] }, nil, v1alpha1.ReasonChangingQuorum},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := settled(t, test.n)
			if test.want != nil {
				test.want(&s.want)
			}
			o := observed(s, test.change)
			o.Memory.Balanced = o.Now
			p := Next(o, s.want)
			if test.name == "a drain has not ended" {
				if p.Replicas != 5 {
					t.Errorf("%+v", p)
				}
				return
			}
			check(t, p, test.actions, test.wait)
		})
	}
	s := settled(t, 3)
	s.want.ReplicationFactor = 5 // admission would reject this with 3 brokers
	p := Next(observed(s, nil), s.want)
	check(t, p, nil, v1alpha1.ReasonInsufficientBrokers, "require 5")
}

// Unevenly spread leaders are rebalanced. If that fails, the operator does not retry continuously.
func TestBalance(t *testing.T) {
	s := settled(t, 3)
	piled := func(s *simOperator) {
		for _, g := range s.w.cluster.groups {
			g.leader = "felix-0"
			g.target = []string{"felix-1", "felix-2", "felix-0"}
		}
		s.w.cluster.groups[1].target = []string{"felix-2", "felix-1", "felix-0"}
	}
	piled(s)
	check(t, s.reconcile(100), []string{"balance leaders"}, "")
	if led := s.w.cluster.groups[1].leader; led != "felix-2" {
		t.Errorf("group 1 is led by %s", led)
	}
	piled(s)
	check(t, s.reconcile(100), nil, "") // no immediate retry
	s.w.now = s.w.now.Add(balanceInterval)
	check(t, s.reconcile(100), []string{"balance leaders"}, "")
	s.w.now = s.w.now.Add(balanceInterval)
	check(t, s.reconcile(100), nil, "") // no further improvement is possible
}

// A healthy cluster produces no actions and no waits, and messages do not change over time.
func TestHealthyClusterHasEmptyPlan(t *testing.T) {
	s := settled(t, 3)
	for range 100 {
		p := s.reconcile(100)
		if len(p.Actions)+len(p.Waits) > 0 || p.Look != 0 || !p.InSync || p.Replicas != 3 {
			t.Fatalf("%+v", p)
		}
		s.w.step()
	}
	o := observed(s, func(o *Observed) { o.Pods[0].Terminating = o.Now.Add(-5 * time.Minute); o.Pods[1].Ready = false })
	a := Next(o, s.want)
	o.Now = o.Now.Add(time.Minute)
	b := Next(o, s.want)
	if a.Waits[0] != b.Waits[0] {
		t.Errorf("%q became %q", a.Waits[0].Message, b.Waits[0].Message)
	}
}
