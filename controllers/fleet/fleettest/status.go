package fleettest

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"felix.dev/felix/broker/admin"
)

// fixedTime is used for all timestamps, because the simulation has no clock.
var fixedTime = time.Date(2026, 11, 30, 0, 0, 0, 0, time.UTC)

// metadataProblem returns why metadata changes cannot be committed, or "". s.mu must be held.
func (s *Sim) metadataProblem() string {
	switch {
	case s.id == "":
		return "this broker has not joined the cluster yet"
	case len(s.groups[0].members) > 0 && s.groups[0].leader == "":
		return "the metadata group has no leader"
	default:
		return ""
	}
}

// status returns the cluster's status as the first running broker reports it. s.mu must be held.
func (s *Sim) status() admin.ClusterStatus {
	st := admin.ClusterStatus{Cluster: s.id, Problem: s.metadataProblem(), Replicas: s.replicas, Voters: s.voters, Format: s.format}
	if s.rebalance != nil {
		st.Rebalancing = new(s.rebalance.Rebalancing)
	}
	for _, node := range s.nodes() {
		if s.brokers[node].up && st.Asked == "" {
			st.Asked = node
		}
		st.Brokers = append(st.Brokers, s.brokerStatus(s.brokers[node]))
	}
	for _, g := range s.groups {
		if g.id == 0 {
			st.Leader = g.leader
		}
		st.Groups = append(st.Groups, s.groupStatus(g))
	}
	return st
}

func (s *Sim) brokerStatus(b *broker) admin.ClusterBroker {
	host := b.node + "." + s.name.Name + "-brokers." + s.name.Namespace + ".svc:"
	out := admin.ClusterBroker{
		Node: b.node, Instance: strconv.Itoa(b.diskID), Peer: host + "5002", Client: host + "5000", Zone: b.zone, Version: b.version,
		Joined: fixedTime, Draining: b.draining, Up: b.up, InSync: b.up, CanStop: true,
	}
	if b.up {
		facts := b.facts
		facts.Ready = len(s.groups) > 0
		out.Facts = &facts
	}
	if !b.up {
		out.Trouble = "connection refused"
		out.Because = append(out.Because, "it is unreachable")
	}
	for _, g := range s.groups {
		m := g.member(b.node)
		if m == nil {
			if slices.Contains(g.target, b.node) {
				out.InSync = false
				out.Because = append(out.Because, fmt.Sprintf("group %d: its replica is not created yet", g.id))
			}
			continue
		}
		out.Replicas++
		if g.leader == b.node {
			out.Leads++
		}
		if g.id == 0 {
			out.Voter = m.isVoter
		}
		if !m.caughtUp || !m.isVoter {
			out.InSync = false
			out.Because = append(out.Because, fmt.Sprintf("group %d: its replica is lagging", g.id))
		}
		if !s.keepsMajorityWithout(g, b.node) {
			out.CanStop = false
			out.Because = append(out.Because, fmt.Sprintf("group %d: stopping it would leave no majority", g.id))
		}
	}
	for _, x := range s.streams {
		for _, owner := range x.owners {
			if owner == b.node {
				out.Shards++
			}
		}
	}
	return out
}

// keepsMajorityWithout reports whether g has a majority of live, caught-up voters without the given broker. A group
// with a single replica has no majority without that replica. s.mu must be held.
func (s *Sim) keepsMajorityWithout(g *group, without string) bool {
	voters, healthy := 0, 0
	for _, m := range g.members {
		if m.isVoter {
			voters++
			if m.node != without && s.isLive(m) && m.caughtUp {
				healthy++
			}
		}
	}
	return healthy > voters/2
}

func (s *Sim) groupStatus(g *group) admin.ClusterGroup {
	out := admin.ClusterGroup{Group: g.id, Target: slices.Clone(g.target), Leader: g.leader, Term: g.term, Members: []admin.ClusterMember{}}
	for _, m := range g.members {
		status := admin.ClusterMember{Node: m.node, Voter: m.isVoter, Up: s.isLive(m), CaughtUp: m.caughtUp && s.isLive(m), Instance: strconv.Itoa(m.diskID)}
		if !status.CaughtUp {
			status.Lag = 100
		}
		out.Members = append(out.Members, status)
		if !slices.Contains(g.target, m.node) {
			out.Next = "wait until the drain completes, then remove " + m.node
		}
	}
	for _, node := range g.target {
		if g.member(node) == nil {
			out.Next = "add " + node
		}
	}
	return out
}
