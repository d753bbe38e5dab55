package show

import (
	"fmt"
	"io"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
)

// printBrokerTable prints a row for each broker in the status, with details from its pod and the cluster status.
func printBrokerTable(w io.Writer, s *Snapshot, wide bool) {
	header := []string{"POD", "PHASE", "ROLE", "LEADS", "REPLICAS", "SHARDS", "IN-SYNC", "CAN-STOP", "CLIENTS", "SUBSCRIBERS", "SUB-LAG", "DISK FREE", "ZONE", "POD STATE", "REASON"}
	if wide {
		header = append(header, "NODE ID", "NODE", "VERSION", "UPTIME", "REVISION")
	}
	t := term.NewKubectlTable(header...)
	for i := range s.Broker.Status.Brokers {
		b := &s.Broker.Status.Brokers[i]
		m, p := s.findMember(b), s.findPod(b.Name)
		leads, replicas := b.LeaderCount, b.ReplicaCount
		if m != nil {
			leads, replicas = int32(m.Leads), int32(m.Replicas)
		}
		row := []any{b.Name, brokerPhase(b, m), b.Role, leads, replicas}
		row = append(row, clusterCells(s, b, m)...)
		row = append(row, b.Zone, podProblemCell(p, s.Pods != nil), brokerProblem(b, m))
		if wide {
			row = append(row, wideCells(s, b, m, p)...)
		}
		t.Row(row...)
	}
	if t.Len() == 0 {
		return
	}
	printSection(w, "Brokers")
	fmt.Fprint(w, t)
}

// clusterCells returns the table cells whose values the brokers report, as opposed to those read from Kubernetes.
func clusterCells(s *Snapshot, b *v1alpha1.BrokerStatus, m *admin.ClusterBroker) []any {
	if m == nil {
		return []any{"", "", "", "", "", "", ""}
	}
	clients, disk := "", ""
	if f := m.Facts; f != nil {
		clients = fmt.Sprint(f.Clients)
		if f.Disk.Total > 0 {
			disk = fmt.Sprintf("%s of %s", term.Bytes(f.Disk.Free), term.Bytes(f.Disk.Total))
		}
		if f.Disk.Full {
			disk = "FULL"
		}
	}
	subscribers, lag := "", ""
	if r, ok := s.Subscribers[b.Name]; ok {
		subscribers, lag = fmt.Sprint(r.Total), fmt.Sprint(r.Lag)
	}
	return []any{m.Shards, term.YesNo(m.InSync), term.YesNo(canStop(b, m)), clients, subscribers, lag, disk}
}

func wideCells(s *Snapshot, b *v1alpha1.BrokerStatus, m *admin.ClusterBroker, p *corev1.Pod) []any {
	version, up, node := "", "", ""
	if m != nil {
		version = m.Version
		if m.Facts != nil {
			up = age(s.Now, m.Facts.Started)
		}
	}
	if p != nil {
		node = p.Spec.NodeName
	}
	return []any{b.NodeID, node, version, up, b.Revision}
}

// brokerPhase returns a broker's phase, preferring the cluster's current report to the FelixBroker's status.
func brokerPhase(b *v1alpha1.BrokerStatus, m *admin.ClusterBroker) string {
	switch {
	case m != nil && !m.Up:
		return string(v1alpha1.PhaseDown)
	case m != nil && (m.Cordoned || m.Draining && m.Holds()):
		return string(v1alpha1.PhaseDraining)
	case m != nil && m.Draining:
		return string(v1alpha1.PhaseDrained)
	}
	return string(b.Phase)
}

// canStop reports whether a broker can stop without loss of quorum, and its node can be drained without loss of data.
func canStop(b *v1alpha1.BrokerStatus, m *admin.ClusterBroker) bool {
	return m.CanStop && b.SoleCopies != v1alpha1.SoleCopiesUnprotected
}

// soleCopiesNotes describes what a node drain does to a broker's sole copies.
var soleCopiesNotes = map[v1alpha1.SoleCopiesState]string{
	v1alpha1.SoleCopiesProtected:   "a drain first moves its sole copies",
	v1alpha1.SoleCopiesUnprotected: "nothing protects its sole copies from a drain (see DrainSafe)",
	v1alpha1.SoleCopiesKept:        "its sole copies are lost if you remove its node",
}

func brokerProblem(b *v1alpha1.BrokerStatus, m *admin.ClusterBroker) string {
	var reasons []string
	switch {
	case m == nil:
	case m.Trouble != "":
		reasons = append(reasons, m.Trouble)
	default:
		reasons = append(reasons, m.Because...)
	}
	if note := soleCopiesNotes[b.SoleCopies]; note != "" {
		reasons = append(reasons, note)
	}
	return strings.Join(reasons, "; ")
}

func podReady(p *corev1.Pod) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// podState returns a pod's state, similar to the STATUS column of `kubectl get pods`.
func podState(p *corev1.Pod) string {
	if p.DeletionTimestamp != nil {
		return "Terminating"
	}
	for _, c := range p.Status.ContainerStatuses {
		switch {
		case c.State.Waiting != nil && c.State.Waiting.Reason != "":
			return c.State.Waiting.Reason
		case c.State.Terminated != nil && c.State.Terminated.Reason != "":
			return c.State.Terminated.Reason
		}
	}
	return string(p.Status.Phase)
}

// podProblemCell is like PodProblem, and also reports a missing pod if the pods were listed.
func podProblemCell(p *corev1.Pod, listed bool) string {
	switch {
	case p == nil && listed:
		return "no pod"
	case p == nil:
		return ""
	}
	return PodProblem(p)
}

// PodProblem describes the state of an unready pod. It returns "" for a ready pod.
func PodProblem(p *corev1.Pod) string {
	if p.DeletionTimestamp == nil && podReady(p) {
		return ""
	}
	state := podState(p)
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			message, _, _ := strings.Cut(c.Message, " preemption:") // drop the scheduler's long note on preemption
			return state + ": " + message
		}
	}
	if state == string(corev1.PodRunning) {
		return "not ready"
	}
	return state
}
