package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// settled is an operator of n brokers that all are in sync.
func settled(t *testing.T, n int32, change ...func(*Desired)) *simOperator {
	t.Helper()
	d := Desired{
		Replicas: n, ReplicationFactor: min(3, n), Voters: min(3, n), StorageSize: new(resource.MustParse("1Gi")),
		DeleteScaled: true, PerBrokerTimeout: 15 * time.Minute, Update: v1alpha1.UpdateOrdered,
	}
	for _, c := range change {
		c(&d)
	}
	w := newTestEnv(d.StorageSize == nil, plainNode)
	w.cluster.rf, w.cluster.voters = int(d.ReplicationFactor), int(d.Voters)
	s := newSimOperator(w, d)
	if p, ok := s.settle(100); !ok || len(s.broken) > 0 {
		t.Fatalf("it does not start: %v %v", p.Waits, s.broken)
	}
	s.log, s.steps = nil, nil
	return s
}

// spread has groups led by brokers in turn, and the metadata group by the given one.
func spread(s *simOperator, metadata string) {
	for i, g := range s.w.cluster.groups {
		g.leader = g.target[i%len(g.target)]
	}
	s.w.cluster.groups[0].leader = metadata
}

// observed is what is seen now, changed.
func observed(s *simOperator, change func(*Observed)) Observed {
	o := s.w.observe(Memory{})
	if change != nil {
		change(&o)
	}
	return o
}

func brokerOf(o *Observed, node string) *admin.ClusterBroker {
	i := slices.IndexFunc(o.Cluster.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node })
	return &o.Cluster.Brokers[i]
}

// down has a broker not answer, in everything that is said of it.
func down(o *Observed, node string) {
	b := brokerOf(o, node)
	b.Up, b.InSync, b.Trouble = false, false, "no route to host"
	for i := range o.Cluster.Groups {
		g := &o.Cluster.Groups[i]
		for k := range g.Members {
			if m := &g.Members[k]; m.Node == node {
				m.Up, m.CaughtUp = false, false
			}
		}
		if g.Leader == node {
			g.Leader = ""
		}
	}
}

// unready has a pod not be ready for a time.
func unready(o *Observed, ordinal int, since time.Duration, stuck string) {
	p := &o.Pods[ordinal]
	p.Ready, p.Since, p.Stuck = false, o.Now.Add(-since), stuck
}

func texts(actions []Action) []string {
	var out []string
	for _, a := range actions {
		out = append(out, a.String())
	}
	return out
}

// check compares a plan's actions, and its first wait, as "Reason" or "Reason!" if it is stopped, and that its message
// holds all of the words. An action that ends in "…" is only compared up to there.
func check(t *testing.T, p Plan, actions []string, wait string, words ...string) {
	t.Helper()
	done := texts(p.Actions)
	for i, want := range actions {
		if begin, open := strings.CutSuffix(want, "…"); open && i < len(done) && strings.HasPrefix(done[i], begin) {
			done[i] = want
		}
	}
	if diff := cmp.Diff(actions, done); diff != "" {
		t.Errorf("actions (-want +got):\n%s", diff)
	}
	got, message := "", ""
	if len(p.Waits) > 0 {
		got, message = p.Waits[0].Reason, p.Waits[0].Message
		if p.Waits[0].Stopped {
			got += "!"
		}
	}
	if got != wait {
		t.Errorf("waits for %q (%s), want %q", got, message, wait)
	}
	for _, word := range words {
		if !strings.Contains(message, word) {
			t.Errorf("message %q does not say %q", message, word)
		}
	}
}

// waitAbout is the first wait about a condition.
func waitAbout(p Plan, condition string) Wait {
	for _, w := range p.Waits {
		if w.Condition == condition {
			return w
		}
	}
	return Wait{}
}

func done(t *testing.T, s *simOperator, passes int) {
	t.Helper()
	p, ok := s.settle(passes)
	for _, b := range s.broken {
		t.Error(b)
	}
	if !ok {
		t.Fatalf("it does not get there: %v\n%s", p.Waits, s)
	}
}
