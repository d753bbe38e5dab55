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

// settled returns an operator with n brokers that are all in sync.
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

// spread assigns group leaders round-robin, and the metadata leader to the given broker.
func spread(s *simOperator, metadata string) {
	for i, g := range s.w.cluster.groups {
		g.leader = g.target[i%len(g.target)]
	}
	s.w.cluster.groups[0].leader = metadata
}

// observed returns the current observed state with change applied.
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

// down marks a broker as unreachable throughout the observed state.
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

// unready marks a pod as not ready for the given duration.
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

// check compares a plan's actions and first wait. wait is "Reason", or "Reason!" if the plan is stopped, and the wait's
// message must contain all words. An action that ends in "…" is compared as a prefix.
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

// waitAbout returns the first wait for a condition.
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
