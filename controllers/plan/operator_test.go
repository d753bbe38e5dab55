package plan

import (
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/api/v1alpha1"
)

// simOperator executes plans in a testEnv and checks each action against the safety invariants.
type simOperator struct {
	w      *testEnv
	want   Desired
	memory Memory
	last   Plan // determines the disruption budget
	log    []string
	// down contains the ordinals of pods that the operator stopped and that have not returned.
	down   map[int32]bool
	broken []string
	steps  []string // the sequence of replica counts
}

func newSimOperator(w *testEnv, d Desired) *simOperator {
	return &simOperator{w: w, want: d, down: make(map[int32]bool)}
}

func (s *simOperator) violation(format string, args ...any) {
	s.broken = append(s.broken, fmt.Sprintf(format, args...))
}

// reconcile plans and executes up to the given number of actions. It drops the rest to simulate a crash.
func (s *simOperator) reconcile(most int) Plan {
	for ordinal := range s.down {
		if p := s.w.pods[ordinal]; p != nil && p.going.IsZero() && p.ready || s.w.set != nil && ordinal >= s.w.set.replicas {
			delete(s.down, ordinal)
		}
	}
	next := Next
	if s.w.relays {
		next = NextRelays
	}
	p := next(s.w.observe(s.memory), s.want)
	s.memory, s.last = p.Memory, p
	defer s.drainNodes()
	for i, a := range p.Actions {
		if i >= most {
			if line := "crash before: " + a.String(); s.log[len(s.log)-1] != line {
				s.log = append(s.log, line)
			}
			s.memory = Memory{}
			return p
		}
		s.log = append(s.log, a.String())
		if r, ok := a.(ResizeClaim); ok && !within(r.To, s.w.claimQuota) {
			break // a failed action ends the reconcile
		}
		s.act(a)
	}
	for _, w := range p.Waits {
		if w.Condition == "" || w.Message == "" || !slices.Contains(v1alpha1.Reasons(), w.Reason) {
			s.violation("a wait without reason, message or condition: %+v", w)
		}
	}
	return p
}

func (s *simOperator) act(a Action) {
	w, c := s.w, s.w.cluster
	switch a := a.(type) {
	case SetReplicas:
		s.setReplicas(a)
	case DeletePod:
		s.deletePod(a)
	case TransferLeaders:
		for _, t := range a.Transfers {
			g := c.groups[t.Group]
			if m := c.member(g, t.To); m == nil || !m.voter || !c.isUp(m) || m.behind > 0 {
				s.violation("group %d was handed to %s, which cannot lead it", t.Group, t.To)
				continue
			}
			g.leader = t.To
		}
	case Drain:
		c.brokers[a.Node].draining, c.brokers[a.Node].cordoned = true, false
	case Cordon:
		if c.unfinalized {
			s.violation("%v: the cluster does not support cordons", a)
		}
		c.brokers[a.Node].draining, c.brokers[a.Node].cordoned = false, true
	case Undrain:
		c.brokers[a.Node].draining, c.brokers[a.Node].cordoned = false, false
	case RemoveBroker:
		b := c.brokers[a.Node]
		if c.hasReplica(a.Node) || w.pods[b.ordinal] != nil || !b.draining {
			s.violation("%s was removed; holds something: %t", a.Node, c.hasReplica(a.Node))
		}
		delete(c.brokers, a.Node)
	case SetQuorum:
		if a.Replicas > 0 {
			c.rf = int(a.Replicas)
		}
		if a.Voters > 0 {
			c.voters = int(a.Voters)
		}
	case Balance:
		for _, g := range c.groups {
			if m := c.member(g, g.target[0]); g.id != 0 && m != nil && m.voter && c.isUp(m) && m.behind == 0 && !c.lopsided {
				g.leader = g.target[0]
			}
		}
	case ResizeClaim:
		claim := w.claims[ordinalOf(a.Claim)]
		if claim.capacity.IsZero() || a.To.Cmp(claim.capacity) <= 0 {
			s.violation("%v: the API server rejects this at capacity %s", a, &claim.capacity)
		}
		claim.requested = a.To
	case MarkClaim:
		w.claims[ordinalOf(a.Claim)].drained = a.Drained
	case DeleteClaim:
		s.deleteClaim(a)
	case RecreateStatefulSet:
		w.set = nil
	default:
		s.violation("nobody knows how to do %v", a)
	}
}

// setReplicas also creates a missing StatefulSet.
func (s *simOperator) setReplicas(a SetReplicas) {
	w := s.w
	s.steps = append(s.steps, fmt.Sprint(a.To))
	if w.set == nil {
		w.set = &simSet{template: w.specTemplate(), fresh: 1, class: s.want.StorageClass, created: w.now}
		if s.want.StorageSize != nil {
			w.set.claimSize = *s.want.StorageSize
		}
		for ordinal, p := range w.pods {
			if p.going.IsZero() && ordinal >= a.To {
				s.violation("the StatefulSet was made with %d replicas, and pod %d is there", a.To, ordinal)
			}
		}
	} else if a.From != w.set.replicas {
		s.violation("%v, and there were %d", a, w.set.replicas)
	}
	if a.To < w.set.replicas && s.want.State != v1alpha1.StateHibernated {
		leaves := w.node(a.To)
		if a.To != w.set.replicas-1 {
			s.violation("%v: more than one step", a)
		}
		if b := w.cluster.brokers[leaves]; b != nil && (!b.draining || w.cluster.hasReplica(leaves)) {
			s.violation("%v: %s is not drained", a, leaves)
		}
		for ordinal, p := range w.pods {
			if ordinal >= w.set.replicas && p != nil {
				s.violation("%v: pod %d is still there", a, ordinal)
			}
		}
	}
	if a.To == 0 && w.set.replicas > 1 && !w.relays {
		s.violation("%v: the leader was not stopped last", a)
	}
	w.set.replicas, w.set.fresh = a.To, 1
}

func (s *simOperator) deletePod(a DeletePod) {
	w, c := s.w, s.w.cluster
	ordinal := ordinalOf(a.Pod)
	p := w.pods[ordinal]
	if p == nil || p.uid != a.UID || !p.going.IsZero() {
		return // already deleted or terminating
	}
	node := w.node(ordinal)
	if b := c.brokers[node]; b != nil && b.up {
		for other := range s.down {
			if other != ordinal {
				s.violation("%v: pod %d, which was stopped before, is not back", a, other)
			}
		}
		for _, g := range c.groups {
			if m := c.member(g, node); m != nil && m.voter && len(g.target) > 1 && !c.survives(g, node) {
				s.violation("%v: group %d has no majority then", a, g.id)
			}
		}
	}
	newest := w.specTemplate()
	for other, q := range w.pods {
		if other != ordinal && p.template != newest && q.template == newest && q.stuck && q.going.IsZero() {
			s.violation("%v: the newest template does not work in pod %d", a, other)
		}
	}
	s.down[ordinal] = true
	w.terminate(ordinal)
}

func (s *simOperator) deleteClaim(a DeleteClaim) {
	w := s.w
	ordinal := ordinalOf(a.Claim)
	claim := w.claims[ordinal]
	if claim == nil || claim.uid != a.UID {
		return
	}
	s.checkDisposable(ordinal)
	if claim.drained && claim.lost == "" && w.pods[ordinal] != nil {
		claim.terminating = true
		return
	}
	if p := w.pods[ordinal]; p != nil && !p.unplaced && claim.lost == "" {
		s.violation("%v: its pod has a machine, and keeps it", a)
	}
	delete(w.claims, ordinal) // an unscheduled pod does not protect its PVC
}

// settle reconciles until the plan is empty or stops progressing.
func (s *simOperator) settle(passes int) (Plan, bool) {
	var p Plan
	for range passes {
		p = s.reconcile(100)
		if len(p.Actions) == 0 && len(p.Waits) == 0 {
			return p, true
		}
		s.w.step()
	}
	return p, false
}

func (s *simOperator) String() string { return strings.Join(s.log, "\n") }
