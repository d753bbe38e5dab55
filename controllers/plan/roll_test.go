package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
)

// deletions returns the pods that the operator deleted, in order.
func deletions(s *simOperator) []string {
	var pods []string
	for _, line := range s.log {
		if pod, ok := strings.CutPrefix(line, "delete pod "); ok {
			pod, _, _ = strings.Cut(pod, ":")
			pods = append(pods, pod)
		}
	}
	return pods
}

func TestRollOrder(t *testing.T) {
	tests := []struct {
		name    string
		prepare func(*simOperator)
		want    []string
	}{
		{"the metadata's leader after those that lead more", func(s *simOperator) {
			for _, g := range s.w.cluster.groups {
				g.leader = "felix-0"
				if s.w.cluster.member(g, "felix-0") == nil {
					g.leader = g.target[0]
				}
			}
			s.w.cluster.groups[0].leader = "felix-2"
		}, nil},
		{"a broken one first", func(s *simOperator) {
			s.w.templates = append(s.w.templates, template{bad: true})
			s.w.pods[0].template, s.w.pods[0].stuck, s.w.pods[0].ready = 1, true, false
			s.w.step()
		}, []string{"felix-0"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := settled(t, 5)
			s.w.cluster.lopsided = true
			test.prepare(s)
			leader := s.w.cluster.groups[0].leader
			change(s, template{})
			done(t, s, 300)
			got := deletions(s)
			if len(got) != 5 {
				t.Fatalf("restarted %v", got)
			}
			if test.want != nil {
				if diff := cmp.Diff(test.want, got[:len(test.want)]); diff != "" {
					t.Error(diff)
				}
			} else if got[4] != leader {
				t.Errorf("the last was %s, and %s led the metadata", got[4], leader)
			}
			if !strings.Contains(s.String(), "transfer leadership") {
				t.Error("no leadership was handed over")
			}
		})
	}
}

func TestRoll(t *testing.T) {
	outdated := func(o *Observed) {
		o.StatefulSet.UpdateRevision = "r1"
	}
	current := func(o *Observed, ordinals ...int) {
		outdated(o)
		for _, ordinal := range ordinals {
			o.Pods[ordinal].Revision = "r1"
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
		{"nothing to do", nil, nil, nil, "", nil},
		{"the first", outdated, nil, []string{"delete pod felix-2: the pod is outdated"}, v1alpha1.ReasonRolling, []string{"3 of 3"}},
		{"the controller has not seen it", func(o *Observed) {
			outdated(o)
			o.StatefulSet.Synced = false
		}, nil, nil, v1alpha1.ReasonRolling, []string{"observe the latest generation"}},
		// A bad template must not take down more than one broker.
		{"one does not come back: it stops", func(o *Observed) {
			current(o, 2)
			unready(o, 2, time.Minute, "CrashLoopBackOff: exit code 1")
			down(o, "felix-2")
		}, nil, nil, "BrokerNotRecovering!", []string{"felix-2", "exit code 1", "were not updated: felix-0, felix-1"}},
		{"one has no machine: it stops", func(o *Observed) {
			current(o, 2)
			unready(o, 2, time.Minute, "unschedulable")
			o.Pods[2].Unplaced = true
			down(o, "felix-2")
		}, nil, nil, "BrokerNotRecovering!", nil},
		{"one takes too long: it stops", func(o *Observed) {
			current(o, 2)
			unready(o, 2, 16*time.Minute, "")
			down(o, "felix-2")
		}, nil, nil, "BrokerNotRecovering!", []string{"longer than perBrokerTimeout (15m0s)"}},
		{"one is ready and never in sync: it stops", func(o *Observed) {
			current(o, 2)
			brokerOf(o, "felix-2").InSync = false
			o.Memory.Lagging = map[string]time.Time{o.Pods[2].UID: o.Now.Add(-16 * time.Minute)}
		}, nil, nil, "BrokerNotRecovering!", []string{"not in sync"}},
		{"one that is to leave cannot give away what it holds, of an old template: it gets the newest", func(o *Observed) {
			outdated(o)
			unready(o, 2, time.Minute, "CrashLoopBackOff: exit code 1")
			down(o, "felix-2")
			brokerOf(o, "felix-2").Draining = true
		}, func(d *Desired) { d.Replicas, d.ReplicationFactor, d.Voters = 1, 1, 1 }, []string{"delete pod felix-2: the pod is outdated…"}, v1alpha1.ReasonRolling, []string{"replacing the failed pods"}},
		// Restarting a slow broker would only restart its recovery.
		{"one takes its time", func(o *Observed) {
			current(o, 2)
			unready(o, 2, 14*time.Minute, "")
			down(o, "felix-2")
		}, nil, nil, v1alpha1.ReasonWaitingForSync, []string{"felix-2"}},
		{"an old one joins: it is left to it", func(o *Observed) {
			outdated(o)
			unready(o, 1, 14*time.Minute, "")
			brokerOf(o, "felix-1").InSync = false
		}, nil, nil, v1alpha1.ReasonWaitingForSync, []string{"felix-1"}},
		{"an old one joins for too long", func(o *Observed) {
			outdated(o)
			unready(o, 1, 16*time.Minute, "")
			brokerOf(o, "felix-1").InSync = false
			down(o, "felix-1")
			for i := range o.Cluster.Groups {
				o.Cluster.Groups[i].Leader = "felix-0"
			}
		}, nil, []string{"delete pod felix-1: the pod is outdated; pod felix-1 has been unhealthy since…"}, v1alpha1.ReasonRolling, nil},
		{"ready, and not in sync since days ago: nobody calls it broken yet", func(o *Observed) {
			current(o, 2)
			o.Pods[2].Since = o.Now.Add(-72 * time.Hour)
			brokerOf(o, "felix-2").InSync = false
		}, nil, nil, v1alpha1.ReasonWaitingForSync, nil},
		{"one is on its way out", func(o *Observed) {
			outdated(o)
			o.Pods[0].Terminating = o.Now.Add(20 * time.Second)
		}, nil, nil, v1alpha1.ReasonTerminating, []string{"felix-0 is shutting down"}},
		// A stuck pod is never force-deleted: it may still be running on an unreachable node.
		{"one does not go", func(o *Observed) {
			outdated(o)
			o.Pods[0].Terminating, o.Pods[0].Host = o.Now.Add(-20*time.Minute), "n7"
		}, nil, nil, "Terminating!", []string{"felix-0", "node n7"}},
		{"one is missing", func(o *Observed) {
			outdated(o)
			o.Pods = o.Pods[1:]
		}, nil, nil, v1alpha1.ReasonWaitingForSync, []string{"felix-0 does not exist"}},
		{"without it there would be no majority", func(o *Observed) {
			outdated(o)
			o.Cluster.Groups[1].Members[0].State = "its disk is full"
		}, nil, nil, v1alpha1.ReasonAtQuorumEdge, []string{"groups [1]"}},
		{"the broker says that it cannot stop", func(o *Observed) {
			outdated(o)
			b := brokerOf(o, "felix-2")
			b.CanStop, b.Because = false, []string{"somebody needs it"}
		}, nil, nil, v1alpha1.ReasonAtQuorumEdge, []string{"somebody needs it"}},
		{"a group has no leader", func(o *Observed) {
			outdated(o)
			o.Cluster.Groups[3].Leader = ""
		}, nil, nil, v1alpha1.ReasonLeaderless, []string{"group 3"}},
		{"nobody answers", func(o *Observed) {
			outdated(o)
			o.Cluster = nil
		}, nil, nil, v1alpha1.ReasonNoBroker, nil},
		{"they are another cluster", func(o *Observed) {
			outdated(o)
			o.Cluster.Cluster = "c2"
		}, nil, nil, "ForeignCluster!", []string{"c1", "c2"}},
		// Quorum loss must be reported and never resolved by bootstrapping a new cluster.
		{"a majority is lost", func(o *Observed) {
			outdated(o)
			down(o, "felix-1")
			down(o, "felix-2")
			o.Cluster.Leader, o.Cluster.Problem = "", "the metadata group has no leader"
		}, nil, nil, "WaitingForSync", nil},
		{"a stranger is away", func(o *Observed) {
			outdated(o)
			b := *brokerOf(o, "felix-0")
			b.Node, b.Peer, b.Up = "elsewhere", "elsewhere.example.com:5002", false
			o.Cluster.Brokers = append(o.Cluster.Brokers, b)
		}, nil, nil, "BrokerDown!", []string{"elsewhere"}},
		{
			"only the leader is left, supervised", func(o *Observed) { current(o, 0, 1); o.Cluster.Leader = "felix-2" },
			func(d *Desired) { d.Update = v1alpha1.UpdateSupervised }, nil, "Supervised!",
			[]string{"felix-2", "delete the pod"},
		},
		{
			"others first, supervised", func(o *Observed) { outdated(o); o.Cluster.Leader = "felix-2" },
			func(d *Desired) { d.Update = v1alpha1.UpdateSupervised },
			[]string{"delete pod felix-1: the pod is outdated"},
			v1alpha1.ReasonRolling, nil,
		},
		{"by hand", outdated, func(d *Desired) { d.Update = v1alpha1.UpdateOnDelete }, nil, "OnDelete!", []string{"felix-0, felix-1, felix-2"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := settled(t, 3)
			for _, g := range s.w.cluster.groups {
				g.leader = "felix-0"
			}
			if test.want != nil {
				test.want(&s.want)
			}
			o := observed(s, test.change)
			o.Now = s.w.now
			p := Next(o, s.want)
			p.Actions = slices.DeleteFunc(p.Actions, func(a Action) bool { _, is := a.(Balance); return is })
			check(t, p, test.actions, test.wait, test.words...)
		})
	}
}

// A rollback does not wait for the failing pod.
func TestRollBack(t *testing.T) {
	for name, bad := range map[string]template{"crashing": {bad: true}, "hanging": {hangs: true}} {
		t.Run(name, func(t *testing.T) {
			s := settled(t, 3)
			change(s, bad)
			for range 20 {
				s.reconcile(100)
				s.w.step()
			}
			if got := deletions(s); len(got) != 1 {
				t.Fatalf("restarted with a template that does not work: %v", got)
			}
			change(s, template{})
			began := s.w.now
			done(t, s, 300)
			if took := s.w.now.Sub(began); took > 5*time.Minute {
				t.Errorf("going back took %s: it waited for the pod that did not work", took)
			}
		})
	}
}

// If no pod ever worked, all are replaced at once, because they need each other to start.
func TestRollReplacesAllFailedPods(t *testing.T) {
	d := settled(t, 3).want
	w := newTestEnv(false, plainNode)
	w.templates = []template{{bad: true}}
	w.cluster.rf, w.cluster.voters = 3, 3
	s := newSimOperator(w, d)
	for range 10 {
		s.reconcile(100)
		w.step()
	}
	check(t, s.reconcile(0), nil, "BrokerNotRecovering!", "felix-0")
	change(s, template{})
	done(t, s, 50)
	if diff := cmp.Diff([]string{"felix-0", "felix-1", "felix-2"}, deletions(s)); diff != "" {
		t.Error(diff)
	}
}

// Without storage, a failing pod is not replaced while it has the last copy of any data.
func TestRollKeepsLastInMemoryCopy(t *testing.T) {
	s := settled(t, 3, func(d *Desired) { d.StorageSize = nil })
	o := observed(s, func(o *Observed) {
		o.StatefulSet.UpdateRevision = "r1"
		for _, i := range []int{1, 2} {
			unready(o, i, time.Minute, "CrashLoopBackOff")
			down(o, brokerOf(o, plainNode(int32(i))).Node)
			o.Cluster.Brokers[i].Joined = o.Pods[i].Created.Add(time.Second)
		}
		o.Cluster.Leader, o.Cluster.Problem = "", "no leader"
	})
	check(t, Next(o, s.want), nil, "QuorumLost!", "felix-1 is not replaced")
	for i := range o.Pods {
		unready(&o, i, time.Minute, "CrashLoopBackOff")
	}
	o.Cluster = nil
	if p := Next(o, s.want); len(p.Actions) != 3 {
		t.Errorf("nobody is left who could lose anything, and %v is done", texts(p.Actions))
	}
}

// A single broker is restarted although every group loses quorum, even if it reports no status.
func TestRollSingleBroker(t *testing.T) {
	one := func(d *Desired) { d.ReplicationFactor, d.Voters = 1, 1 }
	s := settled(t, 1, one)
	change(s, template{})
	done(t, s, 50)
	if diff := cmp.Diff([]string{"felix-0"}, deletions(s)); diff != "" {
		t.Error(diff)
	}
	deaf := observed(s, func(o *Observed) { o.Cluster, o.StatefulSet.UpdateRevision = nil, "r7" })
	check(t, Next(deaf, s.want), []string{"delete pod felix-0: the pod is outdated"}, v1alpha1.ReasonRolling)
	starting := observed(s, func(o *Observed) { o.StatefulSet.UpdateRevision = "r7"; unready(o, 0, time.Minute, "") })
	check(t, Next(starting, s.want), nil, v1alpha1.ReasonWaitingForSync)
	s.want.Update = v1alpha1.UpdateSupervised
	check(t, Next(observed(s, func(o *Observed) { o.StatefulSet.UpdateRevision = "r7" }), s.want), nil, "Supervised!")
	// The pod is not restarted if that would destroy its volume.
	s.want.Update = v1alpha1.UpdateOrdered
	going := observed(s, func(o *Observed) { o.StatefulSet.UpdateRevision, o.Claims[0].Terminating = "r7", true })
	check(t, Next(going, s.want), nil, "ClaimTerminating!", "data-felix-0")

	// Three brokers with unreplicated groups restart one at a time, although each restart interrupts its groups.
	s = settled(t, 3, one)
	change(s, template{})
	done(t, s, 100)
	if got := deletions(s); len(got) != 3 {
		t.Errorf("restarted %v", got)
	}
}

// A failed leadership transfer delays a rollout only briefly.
func TestLeadershipTransferDuringRoll(t *testing.T) {
	s := settled(t, 3)
	spread(s, "felix-2")
	change(s, template{})
	s.w.set.fresh = 0
	o := observed(s, nil)
	p := Next(o, s.want)
	a, ok := p.Actions[0].(TransferLeaders)
	if !ok || a.Node != "felix-1" && a.Node != "felix-0" {
		t.Fatalf("%v", texts(p.Actions))
	}
	for _, tr := range a.Transfers {
		if tr.To == a.Node {
			t.Errorf("%v is handed to itself", tr)
		}
	}
	o.Memory, o.Now = p.Memory, o.Now.Add(10*time.Second)
	if p = Next(o, s.want); len(p.Actions) != 1 || p.Actions[0].String() != a.String() {
		t.Errorf("after 10 s: %v", texts(p.Actions))
	}
	o.Memory, o.Now = p.Memory, o.Now.Add(20*time.Second)
	if p = Next(o, s.want); len(p.Actions) != 1 || !strings.HasPrefix(p.Actions[0].String(), "delete pod "+a.Pod) {
		t.Errorf("after 30 s: %v", texts(p.Actions))
	}
	// Brokers that have already restarted are preferred as leaders.
	o.Memory = Memory{}
	for i := range o.Cluster.Groups {
		o.Cluster.Groups[i].Leader = "felix-2"
	}
	o.Pods[0].Revision = "r1"
	o.Pods[1].Revision = "r1"
	p = Next(o, s.want)
	if a, ok = p.Actions[0].(TransferLeaders); !ok || a.Transfers[len(a.Transfers)-1].Group != 0 {
		t.Fatalf("%v: the metadata group does not come last", p.Actions)
	}
}
