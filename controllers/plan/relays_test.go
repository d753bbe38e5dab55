package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
)

var poolNow = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// pool returns the observed state of a relay pool with n ready, up-to-date pods.
func pool(n int32, change ...func(*Observed)) Observed {
	o := Observed{Now: poolNow, Name: "edge", StatefulSet: &StatefulSet{Replicas: n, UpdateRevision: "r2", Synced: true}}
	for i := range n {
		o.Pods = append(o.Pods, Pod{
			Name: fmt.Sprintf("edge-%d", i), UID: fmt.Sprint("uid-", i), Ordinal: i, Revision: "r2", Ready: true,
			Created: poolNow.Add(-time.Hour), Since: poolNow.Add(-time.Hour),
		})
	}
	for _, c := range change {
		c(&o)
	}
	return o
}

func wanted(n int32, change ...func(*Desired)) Desired {
	d := Desired{Replicas: n, Update: v1alpha1.UpdateOrdered, PerBrokerTimeout: 15 * time.Minute, State: v1alpha1.StateReconcile}
	for _, c := range change {
		c(&d)
	}
	return d
}

func oldPods(ordinals ...int) func(*Observed) {
	return func(o *Observed) {
		for _, i := range ordinals {
			o.Pods[i].Revision = "r1"
		}
	}
}

func poolDown(ordinal int, since time.Duration, stuck string) func(*Observed) {
	return func(o *Observed) {
		o.Pods[ordinal].Ready, o.Pods[ordinal].Since, o.Pods[ordinal].Stuck = false, poolNow.Add(-since), stuck
	}
}

func TestNextRelays(t *testing.T) {
	scaled := func(o *Observed) { o.StatefulSet.Replicas-- }
	gone := func(o *Observed) { o.Pods[len(o.Pods)-1].Terminating = poolNow.Add(time.Minute) }
	hibernated := func(d *Desired) { d.State = v1alpha1.StateHibernated }
	for name, c := range map[string]struct {
		observed Observed
		desired  Desired
		do       string // the actions, briefly
		reason   string // of the first wait
	}{
		"nothing to do":                {pool(3), wanted(3), "", ""},
		"none there":                   {Observed{Now: poolNow, Name: "edge"}, wanted(3), "to 3", v1alpha1.ReasonCreating},
		"more":                         {pool(2), wanted(9), "to 9", v1alpha1.ReasonScalingUp},
		"more while one is down":       {pool(2, poolDown(0, time.Minute, "")), wanted(5), "to 5", v1alpha1.ReasonScalingUp},
		"fewer":                        {pool(5), wanted(2), "to 4", v1alpha1.ReasonScalingDown},
		"fewer, and one is on its way": {pool(5, scaled, gone), wanted(2), "", v1alpha1.ReasonTerminating},
		"none":                         {pool(1), wanted(0), "to 0", v1alpha1.ReasonScalingDown},
		"hibernation":                  {pool(5), wanted(5, hibernated), "to 0", v1alpha1.ReasonHibernating},
		"waking":                       {pool(0), wanted(5), "to 5", v1alpha1.ReasonWaking},
		"paused":                       {pool(3, oldPods(0, 1, 2)), wanted(9, func(d *Desired) { d.State = v1alpha1.StatePaused }), "", v1alpha1.ReasonPaused},
		"roll":                         {pool(3, oldPods(0, 1, 2)), wanted(3), "delete edge-2", v1alpha1.ReasonRolling},
		"roll on":                      {pool(3, oldPods(0, 1)), wanted(3), "delete edge-1", v1alpha1.ReasonRolling},
		"roll, and one comes":          {pool(3, oldPods(0, 1), poolDown(2, time.Minute, "")), wanted(3), "", v1alpha1.ReasonCreating},
		"roll, and one does not come":  {pool(3, oldPods(0, 1), poolDown(2, time.Hour, "")), wanted(3), "", v1alpha1.ReasonBrokerNotRecovering},
		"roll, and an old one is dead": {pool(3, oldPods(0, 1), poolDown(1, time.Minute, "CrashLoopBackOff")), wanted(3), "delete edge-1", v1alpha1.ReasonRolling},
		"a dead one of the newest":     {pool(3, poolDown(1, time.Minute, "CrashLoopBackOff")), wanted(3), "", v1alpha1.ReasonBrokerNotRecovering},
		"nothing is known of the roll": {pool(3, oldPods(0), func(o *Observed) { o.StatefulSet.Synced = false }), wanted(3), "", v1alpha1.ReasonRolling},
		"by hand":                      {pool(3, oldPods(0)), wanted(3, func(d *Desired) { d.Update = v1alpha1.UpdateOnDelete }), "", v1alpha1.ReasonOnDelete},
	} {
		t.Run(name, func(t *testing.T) {
			p := NextRelays(c.observed, c.desired)
			did, reason := "", ""
			for _, a := range p.Actions {
				switch a := a.(type) {
				case SetReplicas:
					did += fmt.Sprint("to ", a.To)
				case DeletePod:
					did += "delete " + a.Pod
				default:
					t.Errorf("a pool of relays: %s", a)
				}
			}
			if len(p.Waits) > 0 {
				reason = p.Waits[0].Reason
			}
			if diff := cmp.Diff([]string{c.do, c.reason}, []string{did, reason}); diff != "" {
				t.Errorf("actions and reason (-want +got):\n%s%+v", diff, p.Waits)
			}
			if !p.InSync {
				t.Error("nodes cannot be emptied of relays")
			}
		})
	}
}

// For any pod faults, the operator never stops two relays at once, and the pool converges.
func TestRelaysConverge(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 5))
		o := pool(1+rng.Int32N(6), oldPods(0))
		d := wanted(rng.Int32N(7))
		var memory Memory
		for range 400 {
			o.Now = o.Now.Add(5 * time.Second)
			o.Memory = memory
			p := NextRelays(o, d)
			memory = p.Memory
			away := 0
			for _, each := range o.Pods {
				if !each.Ready || !each.Terminating.IsZero() {
					away++
				}
			}
			for _, a := range p.Actions {
				switch a := a.(type) {
				case SetReplicas:
					if a.From-a.To > 1 {
						t.Fatalf("seed %d: %s", seed, a)
					}
					o.StatefulSet.Replicas = a.To
				case DeletePod:
					if away > 0 {
						t.Fatalf("seed %d: %s while %d are away", seed, a, away)
					}
					o.Pods[slices.IndexFunc(o.Pods, func(p Pod) bool { return p.UID == a.UID })].Terminating = o.Now.Add(time.Minute)
				}
			}
			o.Pods = stepPods(o, rng)
		}
		p := NextRelays(o, d)
		if len(p.Actions) != 0 || o.StatefulSet.Replicas != d.Replicas || int32(len(o.Pods)) != d.Replicas {
			t.Errorf("seed %d: %d pods of %d wanted, and still %v", seed, len(o.Pods), d.Replicas, p.Actions)
		}
		for _, each := range o.Pods {
			if each.Revision != "r2" || !each.Ready {
				t.Errorf("seed %d: %s is of %s (ready: %v)", seed, each.Name, each.Revision, each.Ready)
			}
		}
	}
}

// stepPods returns the pods after one random step of the StatefulSet controller and the kubelets.
func stepPods(o Observed, rng *rand.Rand) []Pod {
	var out []Pod
	there := map[int32]bool{}
	for _, p := range o.Pods {
		switch {
		case !p.Terminating.IsZero() && rng.IntN(3) == 0:
			continue
		case p.Ordinal >= o.StatefulSet.Replicas && p.Terminating.IsZero():
			p.Terminating = o.Now.Add(time.Minute)
		case !p.Ready && p.Terminating.IsZero() && rng.IntN(4) == 0:
			p.Ready, p.Since = true, o.Now
		}
		there[p.Ordinal] = true
		out = append(out, p)
	}
	for i := range o.StatefulSet.Replicas {
		if !there[i] {
			out = append(out, Pod{
				Name: fmt.Sprintf("edge-%d", i), UID: fmt.Sprint("uid-", i, "-", o.Now.Unix()), Ordinal: i,
				Revision: o.StatefulSet.UpdateRevision, Created: o.Now, Since: o.Now,
			})
		}
	}
	return out
}
