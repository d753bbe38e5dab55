package status

import (
	"cmp"
	"slices"
	"strconv"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/plan"
)

// maxBrokers limits the length of status.brokers, which omits any further brokers. It exceeds every valid ordinal.
const maxBrokers = 100

// member pairs a pod with the broker that runs in it. Either may be missing.
type member struct {
	name           string // the pod's name, or the node ID of a broker that matches no pod
	pod            *plan.Pod
	broker         *admin.ClusterBroker
	inReplicaRange bool // whether the ordinal is within the StatefulSet's replica count
	phase          v1alpha1.BrokerPhase
}

// membersOf matches pods with brokers, using plan.BrokerOf. Brokers that match no pod come last.
func membersOf(b *v1alpha1.FelixBroker, o *Observation) []member {
	var wanted int32
	if o.StatefulSet != nil {
		wanted = o.StatefulSet.Replicas
	}
	matched := map[string]bool{}
	var members []member
	for ordinal := range int32(maxBrokers) {
		p := member{name: desired.PodName(b, ordinal), inReplicaRange: ordinal < wanted}
		if i := slices.IndexFunc(o.Pods, func(pod plan.Pod) bool { return pod.Name == p.name }); i >= 0 {
			p.pod = &o.Pods[i]
		}
		if p.broker = plan.BrokerOf(o.Cluster, p.name); p.broker != nil {
			matched[p.broker.Node] = true
		}
		if p.pod != nil || p.broker != nil || p.inReplicaRange {
			members = append(members, p)
		}
	}
	if o.Cluster != nil {
		var unmatched []member
		for i := range o.Cluster.Brokers {
			if m := &o.Cluster.Brokers[i]; !matched[m.Node] {
				unmatched = append(unmatched, member{name: m.Node, broker: m})
			}
		}
		slices.SortFunc(unmatched, func(x, y member) int { return cmp.Compare(x.name, y.name) })
		members = append(members, unmatched...)
	}
	for i := range members {
		members[i].phase = members[i].computePhase(b, o)
	}
	return members
}

// computePhase returns a broker's lifecycle phase. It returns "" if the phase is unknown because the pod is ready but
// no broker is reachable.
func (p *member) computePhase(b *v1alpha1.FelixBroker, o *Observation) v1alpha1.BrokerPhase {
	m := p.broker
	switch {
	case b.IsRelay():
		return p.relayPhase()
	case p.pod == nil && m == nil && (b.Status.ClusterID == "" || o.Cluster != nil):
		return v1alpha1.PhaseJoining // the pod is about to be created
	case m == nil && o.Cluster == nil && p.pod != nil && p.pod.Ready:
		return ""
	case m == nil && o.Cluster == nil && b.Status.ClusterID != "":
		return v1alpha1.PhaseDown
	case m == nil:
		return v1alpha1.PhaseJoining
	case m.Draining && !m.Holds():
		return v1alpha1.PhaseDrained
	case !m.Up:
		return v1alpha1.PhaseDown
	case m.Draining, m.Cordoned:
		return v1alpha1.PhaseDraining
	case m.InSync && p.pod != nil && p.pod.Ready:
		return v1alpha1.PhaseActive
	case m.InSync && p.pod == nil:
		return v1alpha1.PhaseActive // the broker is up but runs outside this StatefulSet
	}
	return v1alpha1.PhaseJoining
}

// brokerStatuses returns status.brokers in the order of members. While no broker is reachable, each entry keeps its last
// reported node ID, role and counts.
func brokerStatuses(b *v1alpha1.FelixBroker, o *Observation, members []member) []v1alpha1.BrokerStatus {
	var out []v1alpha1.BrokerStatus
	for _, p := range members[:min(len(members), maxBrokers)] {
		s := v1alpha1.BrokerStatus{Name: p.name}
		if i := slices.IndexFunc(b.Status.Brokers, func(l v1alpha1.BrokerStatus) bool { return l.Name == p.name }); i >= 0 && o.Cluster == nil {
			s = b.Status.Brokers[i]
		}
		s.Phase, s.Revision, s.VolumeLost = p.phase, "", ""
		if i := slices.IndexFunc(o.Claims, func(c plan.Claim) bool { return desired.PodName(b, c.Ordinal) == p.name }); i >= 0 {
			s.VolumeLost = sanitizeMessage(o.Claims[i].Lost)
		}
		s.SoleCopies = soleCopiesState(b, o, p.name)
		if p.pod != nil {
			s.Revision = p.pod.Revision
		}
		if m := p.broker; m != nil {
			s.NodeID, s.Zone = m.Node, m.Zone
			s.LeaderCount, s.ReplicaCount = int32(m.Leads), int32(m.Replicas)
			switch {
			case b.IsRelay(): // relays have no role
			case m.Voter:
				s.Role = v1alpha1.RoleVoter
			default:
				s.Role = v1alpha1.RoleNonVoter
			}
		}
		out = append(out, s)
	}
	return out
}

func namesInPhase(members []member, phase v1alpha1.BrokerPhase) []string {
	var names []string
	for _, p := range members {
		if p.phase == phase {
			names = append(names, p.name)
		}
	}
	return names
}

// distinctValues returns the sorted, distinct, non-empty values of a field of the brokers.
func distinctValues(members []member, field func(*admin.ClusterBroker) string) []string {
	var values []string
	for _, p := range members {
		if p.broker != nil && field(p.broker) != "" {
			values = append(values, field(p.broker))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func countReadyPods(pods []plan.Pod) (ready int32) {
	for i := range pods {
		if pods[i].Ready {
			ready++
		}
	}
	return ready
}

func formatInt(n int32) string { return strconv.Itoa(int(n)) }
