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

// maxBrokers is how many the status lists, and one more than the highest ordinal that there can be.
const maxBrokers = 100

// peer is a pod and the broker in it: one of them may be missing.
type peer struct {
	name   string // the pod's; of a broker that is in no pod, its node id
	pod    *plan.Pod
	broker *admin.ClusterBroker
	wanted bool // there should be a pod
	phase  v1alpha1.BrokerPhase
}

// peersOf matches pods and brokers, by the address at which a broker says that it is and never by the ordinal in its
// name.
func peersOf(b *v1alpha1.FelixBroker, o *Observation) []peer {
	var wanted int32
	if o.StatefulSet != nil {
		wanted = o.StatefulSet.Replicas
	}
	matched := map[string]bool{}
	var peers []peer
	for ordinal := range int32(maxBrokers) {
		p := peer{name: desired.PodName(b, ordinal), wanted: ordinal < wanted}
		if i := slices.IndexFunc(o.Pods, func(pod plan.Pod) bool { return pod.Name == p.name }); i >= 0 {
			p.pod = &o.Pods[i]
		}
		if p.broker = plan.BrokerOf(o.Cluster, p.name); p.broker != nil {
			matched[p.broker.Node] = true
		}
		if p.pod != nil || p.broker != nil || p.wanted {
			peers = append(peers, p)
		}
	}
	if o.Cluster != nil {
		var strangers []peer
		for i := range o.Cluster.Brokers {
			if m := &o.Cluster.Brokers[i]; !matched[m.Node] {
				strangers = append(strangers, peer{name: m.Node, broker: m})
			}
		}
		slices.SortFunc(strangers, func(x, y peer) int { return cmp.Compare(x.name, y.name) })
		peers = append(peers, strangers...)
	}
	for i := range peers {
		peers[i].phase = peers[i].phaseIn(b, o)
	}
	return peers
}

// phaseIn is where a broker is in its life. It is empty when nobody could be asked and the pod says that it is ready:
// then it is not known.
func (p *peer) phaseIn(b *v1alpha1.FelixBroker, o *Observation) v1alpha1.BrokerPhase {
	m := p.broker
	switch {
	case b.IsRelay():
		return p.phaseOfRelay()
	case p.pod == nil && m == nil && (b.Status.ClusterID == "" || o.Cluster != nil):
		return v1alpha1.PhaseJoining // a pod that is about to be made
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
	case m.Draining:
		return v1alpha1.PhaseDraining
	case m.InSync && p.pod != nil && p.pod.Ready:
		return v1alpha1.PhaseActive
	case m.InSync && p.pod == nil:
		return v1alpha1.PhaseActive // it answers, in a pod that is not ours
	}
	return v1alpha1.PhaseJoining
}

// brokerStatuses are what the status says of each, with the names in order. As long as nobody can be asked, what a broker
// is called and holds stays as it was heard last: only its phase is known to be another.
func brokerStatuses(b *v1alpha1.FelixBroker, o *Observation, peers []peer) []v1alpha1.BrokerStatus {
	var out []v1alpha1.BrokerStatus
	for _, p := range peers[:min(len(peers), maxBrokers)] {
		s := v1alpha1.BrokerStatus{Name: p.name}
		if i := slices.IndexFunc(b.Status.Brokers, func(l v1alpha1.BrokerStatus) bool { return l.Name == p.name }); i >= 0 && o.Cluster == nil {
			s = b.Status.Brokers[i]
		}
		s.Phase, s.Revision, s.VolumeLost = p.phase, "", ""
		if i := slices.IndexFunc(o.Claims, func(c plan.Claim) bool { return desired.PodName(b, c.Ordinal) == p.name }); i >= 0 {
			s.VolumeLost = clip(o.Claims[i].Lost)
		}
		if p.pod != nil {
			s.Revision = p.pod.Revision
		}
		if m := p.broker; m != nil {
			s.NodeID, s.Zone = m.Node, m.Zone
			s.LeaderCount, s.ReplicaCount = int32(m.Leads), int32(m.Replicas)
			switch {
			case b.IsRelay(): // there is nothing to vote on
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

// named are the names of those that are in a phase.
func named(peers []peer, phase v1alpha1.BrokerPhase) []string {
	var names []string
	for _, p := range peers {
		if p.phase == phase {
			names = append(names, p.name)
		}
	}
	return names
}

// distinct are the values that brokers have, sorted, each once.
func distinct(peers []peer, of func(*admin.ClusterBroker) string) []string {
	var values []string
	for _, p := range peers {
		if p.broker != nil && of(p.broker) != "" {
			values = append(values, of(p.broker))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func readyPods(pods []plan.Pod) (ready int32) {
	for i := range pods {
		if pods[i].Ready {
			ready++
		}
	}
	return ready
}

func number(n int32) string { return strconv.Itoa(int(n)) }
