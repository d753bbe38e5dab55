package plan

import (
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// A PVC whose volume is lost is replaced once, and only if every group keeps its quorum without that broker.
func TestRestore(t *testing.T) {
	lost := func(o *Observed, ordinal int) {
		o.Claims[ordinal].Lost = "its volume is on node n1, which is no more"
		o.Pods[ordinal].Created = o.Now.Add(-5 * time.Minute)
		o.Pods[ordinal].Unplaced = true
		unready(o, ordinal, 5*time.Minute, "unschedulable")
		down(o, plainNode(int32(ordinal)))
		for i := range o.Cluster.Groups {
			if g := &o.Cluster.Groups[i]; g.Leader == "" {
				g.Leader = "felix-0"
			}
		}
	}
	replace := []string{"delete PVC data-felix-1: …", "delete pod felix-1: its volume is lost"}
	tests := []struct {
		name    string
		change  func(*Observed)
		actions []string
		reason  string // of StorageReady
		words   []string
	}{
		{"the others have everything", func(o *Observed) { lost(o, 1) }, replace, v1alpha1.ReasonRestoring, nil},
		{"it is being deleted already", func(o *Observed) { lost(o, 1); o.Claims[1].Terminating = true }, replace[1:], v1alpha1.ReasonRestoring, nil},
		{"the machine may be back any moment", func(o *Observed) {
			lost(o, 1)
			o.Pods[1].Created = o.Now.Add(-10 * time.Second)
		}, nil, v1alpha1.ReasonClaimLost, nil},
		{"its pod is on its way out", func(o *Observed) { lost(o, 1); o.Pods[1].Terminating = o.Now }, nil, v1alpha1.ReasonClaimLost, nil},
		{"it has no pod", func(o *Observed) { lost(o, 1); o.Pods = []Pod{o.Pods[0], o.Pods[2]} }, nil, v1alpha1.ReasonClaimLost, nil},
		{"its pod may come up", func(o *Observed) { lost(o, 1); o.Pods[1].Unplaced, o.Pods[1].Stuck = false, "" }, nil, v1alpha1.ReasonClaimLost, nil},
		{"another one is lost too", func(o *Observed) { lost(o, 1); lost(o, 2) }, nil, v1alpha1.ReasonClaimLost, nil},
		{"another one is behind", func(o *Observed) {
			lost(o, 1)
			o.Cluster.Groups[2].Members[2].CaughtUp = false
		}, nil, v1alpha1.ReasonClaimLost, []string{"groups [2]"}},
		{"it has the only copy of shards", func(o *Observed) {
			lost(o, 1)
			brokerOf(o, "felix-1").Shards = 1
		}, nil, v1alpha1.ReasonClaimLost, []string{"1 shards are stored only", "kubectl felix recover"}},
		{"a shard is on its way to it", func(o *Observed) {
			lost(o, 1)
			o.Cluster.Moves = []admin.ClusterMove{{From: "felix-0", To: "felix-1"}}
		}, nil, v1alpha1.ReasonClaimLost, []string{"being moved"}},
		{"it never was a member", func(o *Observed) {
			lost(o, 1)
			o.Cluster.Brokers = []admin.ClusterBroker{o.Cluster.Brokers[0], o.Cluster.Brokers[2]}
		}, replace, v1alpha1.ReasonRestoring, nil},
		{"a majority is lost", func(o *Observed) {
			lost(o, 1)
			down(o, "felix-2")
			o.Cluster.Leader, o.Cluster.Problem = "", "no leader"
		}, nil, v1alpha1.ReasonClaimLost, []string{"does not force a new quorum"}},
		{"nobody answers", func(o *Observed) { lost(o, 1); o.Cluster = nil }, nil, v1alpha1.ReasonClaimLost, nil},
		{"it is there all the same", func(o *Observed) { o.Claims[1].Lost = "they say so" }, nil, "", nil},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := settled(t, 3)
			for _, g := range s.w.cluster.groups {
				g.leader = "felix-0"
			}
			p := Next(observed(s, test.change), s.want)
			if _, is := first(p).(Balance); is {
				p.Actions = nil
			}
			w := waitAbout(p, v1alpha1.ConditionStorageReady)
			check(t, Plan{Actions: p.Actions, Waits: []Wait{w}}, test.actions, stoppedAs(w, test.reason), test.words...)
		})
	}
}

// stoppedAs appends "!" to reason if the wait is stopped, as check expects.
func stoppedAs(w Wait, reason string) string {
	if w.Stopped {
		return reason + "!"
	}
	return reason
}

func first(p Plan) Action {
	if len(p.Actions) == 0 {
		return nil
	}
	return p.Actions[0]
}
