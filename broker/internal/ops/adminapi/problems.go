package adminapi

import (
	"slices"
	"sync/atomic"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/ops/nodeinfo"
	"felix.dev/felix/internal/rules/problem"
)

// ClusterFacts observes a cluster for the list of problems. It is safe for concurrent use.
type ClusterFacts struct {
	Cluster *cluster.Cluster

	copies atomic.Pointer[soleCopies] // the last result of soleCopies
}

// Last returns the cluster as its brokers last reported it. It sends no requests.
func (c *ClusterFacts) Last() *problem.Facts {
	s, st := c.Cluster.LastStatus(), c.Cluster.State()
	status := statusOf(&s)
	for i := range status.Groups {
		g, _ := st.Group(status.Groups[i].Group)
		status.Groups[i].Pending = g.Pending
	}
	addBlockedDrains(status.Brokers, c.Cluster)
	facts, copies := status.ProblemFacts(), c.soleCopies(st)
	facts.Lost, facts.NoLeader = copies.lost, s.Problem
	for i := range facts.Brokers {
		b := &facts.Brokers[i]
		b.Owned = copies.byOwner[b.Node]
		if p := nodeinfo.DecodeProcess(s.Brokers[i].Facts); p != nil {
			p.MemoryFull = b.Process.MemoryFull // as placement measures it
			b.Process = *p
		}
	}
	return facts
}

// addProblems adds the list of problems to a status, and corrects CanStop with it.
func addProblems(out *admin.ClusterStatus, list problem.List) {
	out.Problems, out.ProblemsOmitted = list.Problems, list.Omitted()
	if list.Counts[problem.CertificateExpired] == 0 {
		return
	}
	// An election needs new connections, so a voter whose peer certificate has expired cannot be part of the next majority.
	expired := func(node string) bool {
		return slices.ContainsFunc(list.Problems, func(p problem.Problem) bool {
			ofPeer := p.Object == problem.CertificateObject(node, problem.PeerCertificate) || p.Object == problem.CertificateObject(node, problem.PeerCA)
			return ofPeer && p.Reason == problem.CertificateExpired
		})
	}
	for i := range out.Brokers {
		b := &out.Brokers[i]
		if b.CanStop && slices.ContainsFunc(out.Groups, func(g admin.ClusterGroup) bool { return needsVoter(&g, b.Node, expired) }) {
			b.CanStop = false
			b.Because = append(b.Because, "stopping it would leave no majority with valid peer certificates")
		}
	}
}

// needsVoter reports whether node votes in a group that has no majority without it and without the excluded brokers.
func needsVoter(g *admin.ClusterGroup, node string, excluded func(node string) bool) bool {
	voters, others, votes := 0, 0, false
	for _, m := range g.Members {
		if !m.Voter {
			continue
		}
		voters++
		working := m.Up && m.CaughtUp && m.State == ""
		if m.Node == node {
			votes = true
		} else if working && !excluded(m.Node) {
			others++
		}
	}
	return votes && others <= voters/2
}
