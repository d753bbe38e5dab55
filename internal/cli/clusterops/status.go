package clusterops

import (
	"slices"

	"felix.dev/felix/broker/admin"
)

// FindBroker returns the broker with the given node ID, or nil if there is none.
func FindBroker(st *admin.ClusterStatus, node string) *admin.ClusterBroker {
	for i := range st.Brokers {
		if st.Brokers[i].Node == node {
			return &st.Brokers[i]
		}
	}
	return nil
}

// FindGroup returns a Raft group, or nil if there is none.
func FindGroup(st *admin.ClusterStatus, id uint32) *admin.ClusterGroup {
	for i := range st.Groups {
		if st.Groups[i].Group == id {
			return &st.Groups[i]
		}
	}
	return nil
}

// HasMember reports whether a broker has a replica of a Raft group.
func HasMember(g *admin.ClusterGroup, node string) bool {
	for _, m := range g.Members {
		if m.Node == node {
			return true
		}
	}
	return false
}

// CanLead reports whether a broker is a voter of a Raft group, and is up and in sync.
func CanLead(g *admin.ClusterGroup, node string) bool {
	return slices.ContainsFunc(g.Members, func(m admin.ClusterMember) bool {
		return m.Node == node && m.Voter && m.Up && m.CaughtUp && m.State == ""
	})
}
