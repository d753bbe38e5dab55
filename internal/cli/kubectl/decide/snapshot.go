package decide

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
)

// Snapshot is the observed state from which a FelixBroker is diagnosed.
type Snapshot struct {
	Broker  *v1alpha1.FelixBroker
	Pods    []corev1.Pod
	Claims  []corev1.PersistentVolumeClaim
	Streams []v1alpha1.FelixStream
	Cluster *admin.ClusterStatus // cluster status from a broker; nil if no broker responded
	// Queried reports that the user had the credentials to query the brokers. If it is false, a nil Cluster does not
	// mean that the brokers are down.
	Queried bool
	// Owned lists unreplicated shards, as TENANT/NAMESPACE/STREAM#SHARD, by broker node ID. It is nil if they are
	// unknown.
	Owned map[string][]string
	// Caches is filled in only for PlanRecreate. CachesUnknown is true if the FelixCaches could not be listed.
	Caches        []v1alpha1.FelixCache
	CachesUnknown bool
	// Shared describes the objects of other namespaces that have data on the brokers. It is filled in like Caches.
	Shared        []string
	SharedUnknown bool
}

// Availability is the state of a broker and its volume.
type Availability string

// Availability values.
const (
	Up      Availability = "up"
	Down    Availability = "down"    // unreachable, but its volume exists
	Lost    Availability = "lost"    // unreachable, and its volume is lost
	Pending Availability = "pending" // unreachable, and its PVC is not bound yet
)

// BrokerState is the diagnosed state of one broker.
type BrokerState struct {
	Pod          string
	Voter        bool
	Availability Availability
	Detail       string // why the broker is not up, if known
}

// BrokerStates returns the state of each desired broker.
func (s *Snapshot) BrokerStates() []BrokerState {
	b := s.Broker
	var all []BrokerState
	for n := range Replicas(b) {
		p := BrokerState{Pod: desired.PodName(b, n), Voter: n < b.Voters()}
		for _, st := range b.Status.Brokers {
			if st.Name == p.Pod && st.Role != "" {
				p.Voter = st.Role == v1alpha1.RoleVoter
			}
		}
		p.Availability, p.Detail = s.availability(p.Pod, desired.ClaimName(b, n))
		all = append(all, p)
	}
	return all
}

func (s *Snapshot) availability(pod, claim string) (Availability, string) {
	if s.isBrokerUp(pod) {
		return Up, ""
	}
	detail := "no pod"
	if i := slices.IndexFunc(s.Pods, func(p corev1.Pod) bool { return p.Name == pod }); i >= 0 {
		detail = podDetail(&s.Pods[i])
	}
	if !s.Broker.HasStorage() {
		return Lost, detail + "; its in-memory data is lost"
	}
	lost := s.volumeLostReason(pod)
	i := slices.IndexFunc(s.Claims, func(c corev1.PersistentVolumeClaim) bool { return c.Name == claim })
	switch {
	case i < 0:
		return Lost, detail + "; PVC " + claim + " does not exist"
	case s.Claims[i].Status.Phase == corev1.ClaimLost:
		return Lost, detail + "; the volume of PVC " + claim + " no longer exists"
	case lost != "":
		return Lost, detail + "; PVC " + claim + " is lost: " + lost
	case s.Claims[i].Status.Phase == corev1.ClaimPending && !s.replacedByEmptyVolume(pod, &s.Claims[i]):
		return Pending, detail + "; PVC " + claim + " is not bound yet"
	case s.replacedByEmptyVolume(pod, &s.Claims[i]):
		return Lost, detail + "; PVC " + claim + " was recreated for a new, empty volume"
	}
	return Down, detail + "; " + s.volumeDetail(&s.Claims[i])
}

// volumeLostReason returns why the operator considers a pod's volume lost, or "". The plugin relies on the operator,
// because most users cannot read Nodes and PersistentVolumes.
func (s *Snapshot) volumeLostReason(pod string) string {
	for _, st := range s.Broker.Status.Brokers {
		if st.Name == pod {
			return st.VolumeLost
		}
	}
	return ""
}

// isBrokerUp reports whether the cluster status lists a pod's broker as up. If no broker responded, it uses the pod's
// readiness instead.
func (s *Snapshot) isBrokerUp(pod string) bool {
	if s.Cluster != nil {
		m, err := Member(s.Broker, s.Cluster, pod)
		return err == nil && m.Up
	}
	return slices.ContainsFunc(s.Pods, func(p corev1.Pod) bool { return p.Name == pod && isPodReady(p) })
}

func isPodReady(p corev1.Pod) bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

func podDetail(p *corev1.Pod) string {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return "pod cannot be scheduled: " + c.Message
		}
	}
	for _, c := range p.Status.ContainerStatuses {
		if c.State.Waiting != nil && c.State.Waiting.Reason != "" {
			return "container is waiting: " + c.State.Waiting.Reason
		}
	}
	if p.DeletionTimestamp != nil {
		return "pod is terminating on node " + p.Spec.NodeName
	}
	return fmt.Sprintf("pod is %s on node %s", p.Status.Phase, p.Spec.NodeName)
}
