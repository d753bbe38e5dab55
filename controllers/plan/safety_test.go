package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func single(d *Desired) { d.ReplicationFactor, d.Voters = 1, 1 }

// disruptions returns the actions of p that stop a pod or prepare to.
func disruptions(p Plan) []string {
	return texts(slices.DeleteFunc(slices.Clone(p.Actions), func(a Action) bool {
		switch a := a.(type) {
		case SetReplicas:
			return a.To >= a.From
		case DeletePod, Drain:
			return false
		}
		return true
	}))
}

// ledByFirst moves every leadership to felix-0 if it is a member, so that the other pods stop without a transfer.
func ledByFirst(s *simOperator) *simOperator {
	for _, g := range s.w.cluster.groups {
		if s.w.cluster.member(g, "felix-0") != nil {
			g.leader = "felix-0"
		}
	}
	return s
}

// drained removes a broker from all groups.
func drained(o *Observed, node string) {
	b := brokerOf(o, node)
	b.Draining, b.Voter, b.Replicas, b.Leads = true, false, 0, 0
	for i := range o.Cluster.Groups {
		g := &o.Cluster.Groups[i]
		g.Target = slices.DeleteFunc(slices.Clone(g.Target), func(n string) bool { return n == node })
		g.Members = slices.DeleteFunc(g.Members, func(m admin.ClusterMember) bool { return m.Node == node })
		g.Leader = g.Target[0]
	}
}

func unreadable(o *Observed, node string) {
	brokerOf(o, node).Facts = &admin.BrokerFacts{Ready: true, Shards: &admin.ShardHealth{Unreadable: 1, Problem: "shop/default/images shard 0: version 9"}}
}

func TestNoOperationStopsPodWithTerminatingPVC(t *testing.T) {
	update := func(o *Observed, _ *Desired) { o.StatefulSet.UpdateRevision = "r1" }
	hibernate := func(_ *Observed, d *Desired) { d.State = v1alpha1.StateHibernated }
	for name, c := range map[string]struct {
		brokers, claim int32
		request        func(*Observed, *Desired)
	}{
		"roll":                             {3, 2, update},
		"roll, another pod's PVC":          {3, 0, update},
		"roll of a single broker":          {1, 0, update},
		"hibernation":                      {3, 2, hibernate},
		"hibernation, the last pod's PVC":  {3, 0, hibernate},
		"hibernation of a single broker":   {1, 0, hibernate},
		"scale-down, before the drain":     {4, 3, func(_ *Observed, d *Desired) { d.Replicas = 3 }},
		"scale-down, the drain's receiver": {4, 0, func(o *Observed, d *Desired) { d.Replicas = 3; drained(o, "felix-3") }},
		"replacement of a failed pod": {3, 2, func(o *Observed, d *Desired) {
			update(o, d)
			unready(o, 2, time.Minute, "CrashLoopBackOff")
			down(o, "felix-2")
		}},
		"cancelled scale-up": {4, 3, func(o *Observed, d *Desired) {
			d.Replicas = 3
			drained(o, "felix-3")
			o.Cluster.Brokers = o.Cluster.Brokers[:3]
			unready(o, 3, time.Minute, "CrashLoopBackOff")
		}},
		"forced recovery": {3, 0, func(o *Observed, d *Desired) { update(o, d); d.Survivor = "felix-0" }},
	} {
		t.Run(name, func(t *testing.T) {
			s := ledByFirst(settled(t, c.brokers))
			o := observed(s, nil)
			c.request(&o, &s.want)
			if len(disruptions(Next(o, s.want))) == 0 {
				t.Fatal("the operation does not stop a pod even with intact PVCs")
			}
			o.Claims[c.claim].Terminating = true
			p := Next(o, s.want)
			if got := disruptions(p); len(got) > 0 {
				t.Errorf("planned %q", got)
			}
			for _, condition := range []string{v1alpha1.ConditionProgressing, v1alpha1.ConditionHealthy, v1alpha1.ConditionStorageReady} {
				w := waitAbout(p, condition)
				check(t, Plan{Waits: []Wait{w}}, nil, "ClaimTerminating!", o.Claims[c.claim].Name, "kubectl felix recover")
			}
		})
	}
}

func TestUserIsNotAskedToDeletePodWithTerminatingPVC(t *testing.T) {
	for _, update := range []v1alpha1.UpdateType{v1alpha1.UpdateOnDelete, v1alpha1.UpdateSupervised} {
		s := settled(t, 1)
		s.want.Update = update
		p := Next(observed(s, func(o *Observed) { o.StatefulSet.UpdateRevision, o.Claims[0].Terminating = "r1", true }), s.want)
		check(t, p, nil, "ClaimTerminating!")
	}
}

func TestTerminatingPVCBlocksEvictions(t *testing.T) {
	for name, c := range map[string]struct {
		brokers int32
		change  func(*Observed)
	}{
		"healthy":       {3, func(*Observed) {}},
		"single broker": {1, func(*Observed) {}},
		"unready pod":   {3, func(o *Observed) { unready(o, 2, time.Second, ""); down(o, "felix-2") }},
		"drained pod":   {3, func(o *Observed) { drained(o, "felix-2") }},
	} {
		for _, state := range []v1alpha1.State{v1alpha1.StateReconcile, v1alpha1.StatePaused, v1alpha1.StateHibernated} {
			s := ledByFirst(settled(t, c.brokers))
			s.want.State = state
			o := observed(s, c.change)
			o.Claims[c.brokers-1].Terminating = true
			p := Next(o, s.want)
			if p.InSync || p.UnreadyEvictable || len(p.Drained) > 0 || !p.Pinned || waitAbout(p, v1alpha1.ConditionHealthy).Reason != v1alpha1.ReasonClaimTerminating {
				t.Errorf("%s, %s: %+v", name, state, p)
			}
		}
	}
}

func TestRetainedVolumesAllowHibernationOnly(t *testing.T) {
	s := ledByFirst(settled(t, 3))
	o := observed(s, func(o *Observed) {
		o.StatefulSet.UpdateRevision = "r1"
		o.Claims[1].Terminating, o.Claims[2].Terminating, o.Claims[2].Retained = true, true, true
	})
	hibernated := s.want
	hibernated.State = v1alpha1.StateHibernated
	check(t, Next(o, hibernated), nil, "ClaimTerminating!", "data-felix-1")
	o.Claims[1].Retained = true
	check(t, Next(o, hibernated), []string{"set replicas from 3 to 1…"}, v1alpha1.ReasonHibernating)
	// A restarted pod would get a new, empty PVC.
	check(t, Next(o, s.want), nil, "ClaimTerminating!")
}

func TestBrokersDoNotWakeWithoutTheirRetainedVolumes(t *testing.T) {
	s := settled(t, 3)
	o := observed(s, func(o *Observed) {
		o.StatefulSet.Replicas, o.Pods, o.Cluster, o.Claims = 0, nil, nil, o.Claims[:2]
		o.Missing = []MissingClaim{{Name: "data-felix-2", Ordinal: 2, Volume: "pv-2", Retained: true}}
	})
	check(t, Next(o, s.want), nil, "ClaimMissing!", "data-felix-2", "pv-2")
	withoutSet := o
	withoutSet.StatefulSet = nil
	if p := Next(withoutSet, s.want); p.Replicas != 0 {
		t.Errorf("the StatefulSet is recreated with %d replicas", p.Replicas)
	}

	o.Missing[0].Retained = false
	check(t, Next(o, s.want), []string{"set replicas from 0 to 3"}, v1alpha1.ReasonWaking)
	s.want.State = v1alpha1.StateHibernated
	check(t, Next(o, s.want), nil, "ClaimLost!", "data-felix-2")
}

func TestWakingWaitsForPVCsThatAreAboutToDisappear(t *testing.T) {
	s := settled(t, 3)
	o := observed(s, func(o *Observed) {
		o.StatefulSet.Replicas = 1
		for i := 1; i < 3; i++ {
			o.Pods[i].Terminating, o.Claims[i].Terminating, o.Claims[i].Retained = o.Now, true, true
		}
	})
	if p := Next(o, s.want); p.Replicas != 1 || len(p.Actions) > 0 {
		t.Errorf("%d replicas, actions %q", p.Replicas, texts(p.Actions))
	}
}

func TestClaimTemplateDoesNotOutgrowTerminatingPVC(t *testing.T) {
	s := settled(t, 1)
	s.want.StorageSize = new(resource.MustParse("2Gi"))
	check(t, Next(observed(s, func(o *Observed) { o.Claims[0].Terminating = true }), s.want), nil, "ClaimTerminating!")
}

func TestForcedRecoveryIsRejectedWhileAnotherPVCIsTerminating(t *testing.T) {
	s := settled(t, 3)
	o := observed(s, func(o *Observed) {
		down(o, "felix-1")
		down(o, "felix-2")
		o.Cluster.Problem, o.Claims[1].Terminating = "no leader", true
	})
	request := v1alpha1.Recovery{ClusterID: o.ClusterID, Survivor: "felix-0"}
	if why := RecoveryRejection(o, s.want, request); !strings.Contains(why, "data-felix-1") {
		t.Errorf("rejection %q", why)
	}
	o.Pods[1].Terminating = o.Now // the user has abandoned that volume
	if why := RecoveryRejection(o, s.want, request); why != "" {
		t.Errorf("rejection %q", why)
	}
}

func TestUnreadableShardHaltsDisruptions(t *testing.T) {
	updated := func(o *Observed, ordinals ...int) {
		o.StatefulSet.UpdateRevision = "r1"
		for _, n := range ordinals {
			o.Pods[n].Revision = "r1"
		}
	}
	for name, c := range map[string]struct {
		change  func(*Observed, *Desired)
		actions []string
		wait    string
	}{
		"after the first pod of a roll": {func(o *Observed, _ *Desired) { updated(o, 3); unreadable(o, "felix-3") }, nil, "ShardUnavailable!"},
		"after the last pod of a roll":  {func(o *Observed, _ *Desired) { updated(o, 0, 1, 2, 3); unreadable(o, "felix-0") }, nil, "ShardUnavailable!"},
		"on an updated and an outdated broker": {func(o *Observed, _ *Desired) {
			updated(o, 3)
			unreadable(o, "felix-3")
			unreadable(o, "felix-2")
		}, nil, "ShardUnavailable!"},
		"scale-down": {func(o *Observed, d *Desired) { d.Replicas = 3; unreadable(o, "felix-1") }, nil, "ShardUnavailable!"},
		"not reported yet": {func(o *Observed, _ *Desired) {
			updated(o, 3)
			brokerOf(o, "felix-3").Facts = &admin.BrokerFacts{Shards: &admin.ShardHealth{}}
		}, nil, v1alpha1.ReasonWaitingForSync},
		"an older image never reports": {func(o *Observed, _ *Desired) {
			updated(o, 0, 2, 3)
			brokerOf(o, "felix-3").Facts = &admin.BrokerFacts{}
		}, []string{"delete pod felix-1…"}, v1alpha1.ReasonRolling},
		"rollback of several brokers": {func(o *Observed, _ *Desired) {
			updated(o)
			unreadable(o, "felix-1")
			unreadable(o, "felix-2")
		}, []string{"delete pod felix-2…"}, v1alpha1.ReasonRolling},
		"rollback of a crashing pod": {func(o *Observed, _ *Desired) {
			updated(o, 0, 1, 2)
			unreadable(o, "felix-0")
			unready(o, 3, time.Minute, "CrashLoopBackOff")
			down(o, "felix-3")
		}, []string{"delete pod felix-3…"}, v1alpha1.ReasonRolling},
		"rollback of the metadata leader": {func(o *Observed, _ *Desired) {
			updated(o)
			unreadable(o, "felix-0")
		}, []string{"transfer leadership of…"}, v1alpha1.ReasonRolling},
		"hibernation for a repair": {func(o *Observed, d *Desired) {
			d.State = v1alpha1.StateHibernated
			unreadable(o, "felix-1")
		}, []string{"set replicas from 4 to 1…"}, v1alpha1.ReasonHibernating},
	} {
		t.Run(name, func(t *testing.T) {
			s := ledByFirst(settled(t, 4))
			o := observed(s, func(o *Observed) {
				for i := range o.Cluster.Groups {
					o.Cluster.Groups[i].Leader = "felix-0"
				}
				for i := range o.Cluster.Brokers {
					o.Cluster.Brokers[i].Leads = 0
				}
			})
			c.change(&o, &s.want)
			p := Next(o, s.want)
			var words []string
			if c.wait == "ShardUnavailable!" {
				words = []string{"shop/default/images shard 0: version 9"}
			}
			check(t, p, c.actions, c.wait, words...)
			if p.InSync && words != nil {
				t.Error("evictions are allowed")
			}
		})
	}
}

func TestRollbackReplacesReadyPodThatCannotSync(t *testing.T) {
	const cause = "its replica of group 1: cannot apply entry 7"
	for name, c := range map[string]struct {
		pods   []string // revisions, oldest pod first; the newest pod cannot sync
		target string
	}{
		"previous image":            {[]string{"r0", "r0", "bad"}, "r0"},
		"another image":             {[]string{"r0", "r0", "bad"}, "r2"},
		"failure on the second pod": {[]string{"r0", "bad", "bad"}, "r0"},
	} {
		t.Run(name, func(t *testing.T) {
			s := ledByFirst(settled(t, 3))
			o := observed(s, func(o *Observed) {
				for i := range o.Pods {
					o.Pods[i].Revision, o.Pods[i].Created = c.pods[i], o.Now.Add(time.Duration(i-3)*time.Minute)
				}
				b := brokerOf(o, "felix-2")
				b.InSync, b.Because, o.StatefulSet.UpdateRevision = false, []string{cause}, "bad"
			})
			if p := Next(o, s.want); len(disruptions(p)) > 0 || !strings.Contains(p.Waits[0].Message, cause) {
				t.Errorf("before the rollback: %+v", p)
			}
			o.StatefulSet.UpdateRevision = c.target
			check(t, Next(o, s.want), []string{"delete pod felix-2…"}, v1alpha1.ReasonRolling)

			// A group whose only voter is the failed broker has no leader until that broker is replaced.
			g := &o.Cluster.Groups[1]
			g.Leader, g.Target, g.Members = "", []string{"felix-2"}, []admin.ClusterMember{{Node: "felix-2", Voter: true, Up: true}}
			check(t, Next(o, s.want), []string{"delete pod felix-2…"}, v1alpha1.ReasonRolling)
		})
	}
}

// The volume keeps an unreplicated shard during a restart, so refusing would only make updates impossible.
func TestOnlyCopyOfShardDoesNotBlockRoll(t *testing.T) {
	for _, n := range []int32{1, 3} {
		s := settled(t, n, single)
		p := Next(observed(s, func(o *Observed) {
			o.StatefulSet.UpdateRevision = "r1"
			for i := range o.Cluster.Brokers {
				o.Cluster.Brokers[i].Shards = 2
			}
		}), s.want)
		if len(disruptions(p)) != 1 {
			t.Errorf("%d brokers: %+v", n, p)
		}
	}
}
