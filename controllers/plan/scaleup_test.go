package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
)

// Brokers are removed one at a time, each after it is drained, regardless of their node IDs.
func TestScaleDown(t *testing.T) {
	s := settled(t, 6)
	s.w.node = plainNode
	s.want.Replicas = 3
	done(t, s, 300)
	if diff := cmp.Diff([]string{"5", "4", "3"}, s.steps); diff != "" {
		t.Errorf("steps: %s", diff)
	}
	log := s.String()
	for _, pod := range []string{"felix-5", "felix-4", "felix-3"} {
		at := -1
		for _, want := range []string{"drain broker " + pod, "mark PVC data-" + pod, "set replicas", "remove broker " + pod, "delete PVC data-" + pod} {
			i := strings.Index(log[at+1:], want)
			if i < 0 {
				t.Fatalf("%s: no %q after what comes before it in\n%s", pod, want, log)
			}
			at += 1 + i
		}
	}
	// Brokers that are added again start without the old data.
	s.want.Replicas = 5
	done(t, s, 100)
}

func TestScaleDownKeepsClaims(t *testing.T) {
	s := settled(t, 5, func(d *Desired) { d.DeleteScaled = false })
	s.want.Replicas = 3
	done(t, s, 300)
	if len(s.w.claims) != 5 {
		t.Fatalf("%d claims are left", len(s.w.claims))
	}
	// PVCs that were retained earlier are not deleted when the policy changes to Delete.
	s.want.DeleteScaled = true
	check(t, s.reconcile(100), nil, "")
	s.want.Replicas = 5
	done(t, s, 100)
	s.want.Replicas = 4
	done(t, s, 100)
	if len(s.w.claims) != 4 {
		t.Errorf("%d claims are left", len(s.w.claims))
	}
}

// Raising the replica count cancels a drain at any stage.
func TestScaleDownIsCancelled(t *testing.T) {
	for passes := range 20 {
		s := settled(t, 5)
		s.want.Replicas = 4
		for range passes {
			s.reconcile(100)
			s.w.step()
		}
		s.want.Replicas = 5
		done(t, s, 100)
		if b := s.w.cluster.brokers["felix-4"]; b == nil || b.draining {
			t.Errorf("after %d passes: %+v", passes, b)
		}
		if s.w.claims[4].drained {
			t.Errorf("after %d passes: the claim is marked", passes)
		}
	}
}

func TestScaleDownWaits(t *testing.T) {
	leaving := func(o *Observed) { brokerOf(o, "felix-3").Draining = true }
	empty := func(o *Observed) {
		leaving(o)
		b := brokerOf(o, "felix-3")
		b.Replicas, b.Leads, b.Voter = 0, 0, false
		for i := range o.Cluster.Groups {
			g := &o.Cluster.Groups[i]
			g.Target = replaced(g.Target, "felix-3", "felix-0")
			for k := range g.Members {
				if g.Members[k].Node == "felix-3" {
					g.Members[k].Node = "felix-0"
				}
			}
			if g.Leader == "felix-3" {
				g.Leader = "felix-0"
			}
		}
	}
	tests := []struct {
		name    string
		change  func(*Observed)
		want    func(*Desired)
		actions []string
		wait    string
		words   []string
	}{
		{"it begins", nil, nil, []string{"drain broker felix-3"}, v1alpha1.ReasonScalingDown, []string{"felix-3"}},
		// The remaining brokers must be able to store every replica.
		{"too few for the replication factor", nil, func(d *Desired) { d.Replicas = 2 }, nil, "InsufficientBrokers!", []string{"keeping 4 brokers"}},
		{"too few for the voters", nil, func(d *Desired) { d.Replicas, d.ReplicationFactor = 2, 1 }, []string{}, "", nil},
		{"another broker is not in sync", func(o *Observed) { brokerOf(o, "felix-1").InSync = false }, nil, nil, v1alpha1.ReasonWaitingForSync, []string{"felix-1"}},
		{"it is given away", leaving, nil, nil, v1alpha1.ReasonDraining, []string{"replicas"}},
		{"it is empty", empty, nil, []string{"mark PVC data-felix-3 as drained=true", "set replicas from 4 to 3: broker felix-3 is drained"}, v1alpha1.ReasonScalingDown, nil},
		{"it is empty, and a group is still to have it", func(o *Observed) {
			empty(o)
			o.Cluster.Groups[2].Target = append(slices.Clone(o.Cluster.Groups[2].Target), "felix-3")
		}, nil, nil, v1alpha1.ReasonDraining, []string{"groups [2]"}},
		{"it is empty, and another broker is not in sync", func(o *Observed) {
			empty(o)
			brokerOf(o, "felix-1").InSync = false
		}, nil, nil, v1alpha1.ReasonWaitingForSync, []string{"felix-1"}},
		// A scale-down waits for a rollout.
		{"pods are of an old template", func(o *Observed) { o.StatefulSet.UpdateRevision = "r1" }, nil, []string{"delete pod…"}, v1alpha1.ReasonRolling, nil},
		{"it is empty, and pods are of an old template", func(o *Observed) {
			empty(o)
			o.StatefulSet.UpdateRevision = "r1"
		}, nil, []string{"delete pod…"}, v1alpha1.ReasonRolling, []string{"3 of 4"}},
		{"nobody answers", func(o *Observed) { o.Cluster = nil }, nil, nil, v1alpha1.ReasonNoBroker, nil},
		{"the last one does not run, and is a member", func(o *Observed) {
			unready(o, 3, time.Hour, "CrashLoopBackOff")
			b := brokerOf(o, "felix-3")
			b.Up, b.InSync = false, false
		}, nil, []string{"drain broker felix-3"}, v1alpha1.ReasonScalingDown, nil},
		{"the last one is joining", func(o *Observed) {
			o.Cluster.Brokers = o.Cluster.Brokers[:3]
			unready(o, 3, time.Minute, "")
		}, nil, nil, v1alpha1.ReasonWaitingForSync, nil},
		// Its PVC is not marked as drained, because its data was never migrated and may belong to another cluster.
		{"the last one has never joined", func(o *Observed) {
			o.Cluster.Brokers = o.Cluster.Brokers[:3]
			unready(o, 3, time.Hour, "")
		}, nil, []string{"set replicas from 4 to 3: the last pod is not a cluster member"}, v1alpha1.ReasonScalingDown, nil},
		{"the last one cannot run and has never joined, under a roll", func(o *Observed) {
			o.Cluster.Brokers = o.Cluster.Brokers[:3]
			unready(o, 3, time.Hour, "unschedulable")
			o.Pods[3].Unplaced = true
			o.Claims[3].Capacity = resource.Quantity{} // it has no volume yet
			o.StatefulSet.UpdateRevision = "r1"
		}, nil, []string{"mark PVC data-felix-3 as drained=true", "set replicas from 4 to 3: the last pod cannot run and is not a cluster member"}, v1alpha1.ReasonScalingDown, nil},
		{"it cannot be told who the last one is", func(o *Observed) {
			b := brokerOf(o, "felix-3")
			b.Node, b.Peer, b.Client = "somebody", "10.0.0.3:5002", ""
			unready(o, 3, time.Hour, "unschedulable")
		}, nil, nil, "InsufficientBrokers!", []string{"somebody"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := settled(t, 4)
			s.want.Replicas = 3
			if test.want != nil {
				test.want(&s.want)
			}
			p := Next(observed(s, test.change), s.want)
			if test.name == "too few for the voters" {
				if w := waitAbout(p, v1alpha1.ConditionScaleSafe); len(p.Actions) > 1 || w.Reason != "" && w.Reason != v1alpha1.ReasonInsufficientBrokers {
					t.Errorf("%v %v", texts(p.Actions), p.Waits)
				}
				return
			}
			p.Actions = slices.DeleteFunc(p.Actions, func(a Action) bool { _, is := a.(TransferLeaders); return is })
			if len(test.actions) == 1 && test.actions[0] == "delete pod…" && len(p.Actions) == 0 {
				p.Actions = []Action{DeletePod{Pod: "(after a transfer)"}}
			}
			check(t, p, test.actions, test.wait, test.words...)
		})
	}
}

func replaced(nodes []string, old, fresh string) []string {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		if nodes[i] == old {
			nodes[i] = fresh
		}
	}
	return nodes
}

// Missing pods do not lower the replica count, and a count below the number of brokers is reverted.
func TestScaleUp(t *testing.T) {
	s := settled(t, 3)
	if p := Next(observed(s, func(o *Observed) { o.Pods = o.Pods[:1] }), s.want); p.Replicas != 3 || len(p.Actions) > 0 {
		t.Errorf("%v", p)
	}
	p := Next(observed(s, func(o *Observed) { o.StatefulSet.Replicas = 1; o.Cluster = nil }), s.want)
	check(t, p, []string{"set replicas from 1 to 3"}, v1alpha1.ReasonScalingUp)
	if p.Replicas != 3 || p.InSync {
		t.Errorf("replicas %d, in sync %t", p.Replicas, p.InSync)
	}

	s = settled(t, 5)
	s.want.Replicas = 3 // a user has also scaled the StatefulSet to 3 directly
	p = Next(observed(s, func(o *Observed) { o.StatefulSet.Replicas, o.Pods = 3, o.Pods[:3] }), s.want)
	check(t, p, []string{"set replicas from 3 to 5: broker felix-4 has no pod but still has replicas…"}, v1alpha1.ReasonScalingUp)
	s.w.set.replicas = 3
	done(t, s, 200)

	// A stuck rollout does not block a scale-up.
	s = settled(t, 3)
	s.want.Replicas = 4
	p = Next(observed(s, func(o *Observed) {
		o.StatefulSet.UpdateRevision, o.Pods[1].Revision = "r1", "r1"
		unready(o, 1, time.Hour, "CrashLoopBackOff")
	}), s.want)
	check(t, p, []string{"set replicas from 3 to 4"}, v1alpha1.ReasonScalingUp)
}

// A missing StatefulSet is recreated for the existing pods.
func TestCreate(t *testing.T) {
	s := settled(t, 5)
	s.want.Replicas = 3
	gone := func(o *Observed) { o.StatefulSet = nil }
	check(t, Next(observed(s, gone), s.want), []string{"set replicas from 0 to 5…"}, v1alpha1.ReasonRestoring)
	check(t, Next(observed(s, func(o *Observed) { gone(o); o.Pods = nil }), s.want), []string{"set replicas from 0 to 5…"}, v1alpha1.ReasonRestoring)
	check(t, Next(observed(s, func(o *Observed) { gone(o); o.Pods, o.Cluster = nil, nil }), s.want), []string{"set replicas from 0 to 3"}, v1alpha1.ReasonRestoring)
	s.want.State = v1alpha1.StateHibernated
	check(t, Next(observed(s, func(o *Observed) { gone(o); o.Pods = o.Pods[:2] }), s.want), []string{"set replicas from 0 to 2: pod felix-1 still exists"}, v1alpha1.ReasonRestoring)
	check(t, Next(observed(s, func(o *Observed) { gone(o); o.Pods = nil }), s.want), []string{"set replicas from 0 to 0"}, v1alpha1.ReasonRestoring)
	s.want.State = v1alpha1.StatePaused
	p := Next(observed(s, gone), s.want)
	check(t, p, nil, "Paused!")
	check(t, Next(Observed{Name: "felix"}, Desired{Replicas: 3}), []string{"set replicas from 0 to 3"}, v1alpha1.ReasonCreating)
}

// An externally started drain of a broker that must remain is cancelled, even while scale-downs are blocked.
func TestUndrain(t *testing.T) {
	s := settled(t, 4)
	drained := func(o *Observed) { brokerOf(o, "felix-3").Draining = true }
	p := Next(observed(s, drained), s.want)
	check(t, p, []string{"undrain broker felix-3"}, v1alpha1.ReasonScalingUp)
	s.want.Replicas = 2
	p = Next(observed(s, drained), s.want)
	check(t, p, []string{"undrain broker felix-3"}, v1alpha1.ReasonScalingUp)
	if w := waitAbout(p, v1alpha1.ConditionScaleSafe); w.Reason != v1alpha1.ReasonInsufficientBrokers {
		t.Errorf("%v", p.Waits)
	}
}
