package plan

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	"pgregory.net/rapid"

	"felix.dev/felix/api/v1alpha1"
)

// The operator never violates a safety invariant and eventually converges, for any sequence of spec changes, faults,
// user actions and operator crashes. Node IDs are unrelated to ordinals.
func TestRandomFaultsAreSafeAndConverge(t *testing.T) { rapid.Check(t, checkSafetyAndConvergence) }

func checkSafetyAndConvergence(t *rapid.T) {
	permuted := rapid.Permutation([]int{0, 1, 2, 3, 4, 5, 6}).Draw(t, "node ids")
	w := newTestEnv(rapid.Bool().Draw(t, "in memory"), func(ordinal int32) string { return fmt.Sprintf("%s-%d", simName, permuted[ordinal]) })
	fewest := int32(1)
	if w.memory {
		fewest = 3 // unreplicated in-memory data is lost in any restart
	}
	rf := rapid.SampledFrom([]int32{fewest, 3}).Draw(t, "replication factor")
	d := Desired{
		ReplicationFactor: rf, Voters: rapid.SampledFrom([]int32{fewest, 3}).Draw(t, "voters"),
		DeleteScaled: rapid.Bool().Draw(t, "claims go"), PerBrokerTimeout: 5 * time.Minute, Update: v1alpha1.UpdateOrdered,
	}
	if !w.memory {
		d.StorageSize = new(resource.MustParse("1Gi"))
	}
	d.Replicas = rapid.Int32Range(d.minReplicas(), 5).Draw(t, "replicas")
	w.cluster.rf, w.cluster.voters = int(rf), int(d.Voters)
	s := newSimOperator(w, d)
	defer func() {
		if t.Failed() {
			t.Log(s.String())
		}
	}()
	run := func(passes int) {
		for range passes {
			s.reconcile(rapid.SampledFrom([]int{0, 1, 1, 2, 100, 100, 100}).Draw(t, "actions"))
			if len(s.broken) > 0 {
				t.Fatalf("%v", s.broken)
			}
			w.step()
		}
	}
	settle(t, s)
	possible := events
	if !w.memory && rapid.Bool().Draw(t, "local volumes") {
		w.useLocalVolumes(rapid.IntRange(1, 3).Draw(t, "shards"))
		w.cluster.unfinalized = rapid.Bool().Draw(t, "unfinalized")
		possible = slices.Concat(nodeEvents, events)
		settle(t, s)
	}
	for range rapid.IntRange(1, 6).Draw(t, "events") {
		event := rapid.SampledFrom(possible).Draw(t, "event")
		s.log = append(s.log, "--- "+event.name)
		event.happen(t, s)
		run(rapid.IntRange(0, 40).Draw(t, "passes"))
	}
	s.log = append(s.log, "--- all is well from now on")
	s.want.State = v1alpha1.StateReconcile
	if w.templates[len(w.templates)-1] != (template{}) {
		change(s, template{})
	}
	for _, c := range w.claims {
		c.lost = ""
	}
	s.endMaintenance()
	s.uncordonAsAdvised()
	settle(t, s)
	converged(t, s)
}

// settle reconciles without further faults until the cluster converges.
func settle(t *rapid.T, s *simOperator) {
	p, ok := s.settle(600)
	if len(s.broken) > 0 {
		t.Fatalf("%v", s.broken)
	}
	if !ok {
		t.Fatalf("it does not get there: %v", p.Waits)
	}
}

func converged(t *rapid.T, s *simOperator) {
	w := s.w
	if w.set.replicas != s.want.Replicas || len(w.pods) != int(s.want.Replicas) || len(w.cluster.brokers) != int(s.want.Replicas) {
		t.Fatalf("%d replicas, %d pods, %d brokers, want %d", w.set.replicas, len(w.pods), len(w.cluster.brokers), s.want.Replicas)
	}
	for ordinal, p := range w.pods {
		if p.template != w.specTemplate() || !p.ready {
			t.Fatalf("pod %d: template %d, ready %t", ordinal, p.template, p.ready)
		}
	}
	for _, b := range w.cluster.brokers {
		if b.draining || b.cordoned || !w.cluster.caughtUp(b.node) {
			t.Fatalf("broker %s: draining %t, cordoned %t", b.node, b.draining, b.cordoned)
		}
	}
	for _, g := range w.cluster.groups[1:] {
		if len(g.members) != int(s.want.ReplicationFactor) || g.leader == "" {
			t.Fatalf("group %d has %d members, led by %q", g.id, len(g.members), g.leader)
		}
	}
	for ordinal, c := range w.claims {
		if ordinal < s.want.Replicas && (c.capacity.Cmp(*s.want.StorageSize) < 0 || c.drained) {
			t.Fatalf("claim %d has %s, drained %t", ordinal, c.capacity.String(), c.drained)
		}
	}
	if !w.memory && w.set.claimSize.Cmp(*s.want.StorageSize) != 0 {
		t.Fatalf("the claim template has %s", w.set.claimSize.String())
	}
}

type event struct {
	name   string
	happen func(t *rapid.T, s *simOperator)
}

var events = []event{
	{"a new template", func(_ *rapid.T, s *simOperator) { change(s, template{}) }},
	{"a template that crashes", func(_ *rapid.T, s *simOperator) { change(s, template{bad: true}) }},
	{"a template that hangs", func(_ *rapid.T, s *simOperator) { change(s, template{hangs: true}) }},
	{"another number of brokers", func(t *rapid.T, s *simOperator) {
		s.want.Replicas = rapid.Int32Range(s.want.minReplicas(), 6).Draw(t, "replicas")
	}},
	{"another replication factor, and another number of brokers", func(t *rapid.T, s *simOperator) {
		s.want.ReplicationFactor = rapid.SampledFrom([]int32{3, 5, 1}).Draw(t, "replication factor")
		if s.w.memory {
			s.want.ReplicationFactor = max(s.want.ReplicationFactor, 3)
		}
		s.want.Replicas = rapid.Int32Range(s.want.minReplicas(), 6).Draw(t, "replicas")
	}},
	{"more voters", func(_ *rapid.T, s *simOperator) {
		s.want.Voters = 3
		s.want.Replicas = max(s.want.Replicas, 3)
	}},
	{"a pod is deleted", func(t *rapid.T, s *simOperator) {
		if ordinal := rapid.Int32Range(0, 5).Draw(t, "pod"); !s.w.memory || inSync(s) {
			s.w.terminate(ordinal)
		}
	}},
	{"more storage", func(_ *rapid.T, s *simOperator) {
		if !s.w.memory {
			size := s.want.StorageSize.DeepCopy()
			size.Add(resource.MustParse("1Gi"))
			s.want.StorageSize = &size
		}
	}},
	{"a machine is lost", func(t *rapid.T, s *simOperator) {
		ordinal := rapid.Int32Range(0, 5).Draw(t, "pod")
		if c := s.w.claims[ordinal]; c != nil && s.w.pods[ordinal] != nil && inSync(s) {
			c.lost = "its machine is no more"
			delete(s.w.pods, ordinal)
		}
	}},
	{"somebody scales the StatefulSet", func(t *rapid.T, s *simOperator) {
		if n := rapid.Int32Range(0, 6).Draw(t, "replicas"); !s.w.memory && s.w.set != nil {
			s.w.set.replicas, s.w.set.fresh = n, 1
		}
	}},
	{"somebody deletes the StatefulSet, and not its pods", func(_ *rapid.T, s *simOperator) { s.w.set = nil }},
	{"hibernation", func(_ *rapid.T, s *simOperator) {
		if !s.w.memory {
			s.want.State = v1alpha1.StateHibernated
		}
	}},
	{"waking", func(_ *rapid.T, s *simOperator) { s.want.State = v1alpha1.StateReconcile }},
}

func change(s *simOperator, to template) {
	s.w.templates = append(s.w.templates, to)
	if s.w.set != nil {
		s.w.set.template, s.w.set.fresh = len(s.w.templates)-1, 2
	}
}

// inSync reports whether the cluster is healthy, so that a new fault would be the only one.
func inSync(s *simOperator) bool {
	w := s.w
	return w.set != nil && len(w.pods) == int(w.set.replicas) &&
		!slices.ContainsFunc(w.observe(Memory{}).Pods, func(p Pod) bool { return !p.Ready || !p.Terminating.IsZero() || !w.cluster.caughtUp(w.node(p.Ordinal)) })
}
