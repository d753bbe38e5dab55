package problem

import (
	"fmt"
	"slices"
	"strings"
)

// NoMetadataMajority starts Facts.NoLeader if the broker is a member that reaches too few voters.
const NoMetadataMajority = "the metadata group has no majority"

// groups finds the problems of Raft groups and their replicas.
func (f *finder) groups() {
	// A broker that has restarted knows no groups until it has reached a metadata leader.
	if len(f.Groups) == 0 && strings.HasPrefix(f.NoLeader, NoMetadataMajority) {
		f.add(NoMajority, GroupObject(0), f.NoLeader, f.majorityRemedy()).after(electionDelay)
	}
	lacksMajority := false
	for i := range f.Groups {
		if !f.group(&f.Groups[i]) {
			lacksMajority = true
		}
	}
	if lacksMajority {
		f.isolation()
	}
	for i := range f.Brokers {
		f.replicasOf(f.Brokers[i].Node)
	}
	for _, d := range f.Diverged {
		cause := fmt.Sprintf("the replica on broker %s conflicts with the majority's history, and may have the only copy of acknowledged records", d.Node)
		if d.Directory != "" {
			cause += "; it is quarantined in " + d.Directory
		}
		f.add(ReplicaDiverged, GroupObject(d.Group), cause, f.quarantineRemedy(d.Node)+" (see docs/operations/divergence.md)")
	}
}

// missingBrokers finds a cluster that is too small for its replication factor. Its groups are assigned fewer replicas,
// so each of them looks complete. On Kubernetes, the operator compares the groups with the FelixBroker instead.
func (f *finder) missingBrokers() {
	if f.Platform == Kubernetes || len(f.Brokers) >= f.Replicas {
		return
	}
	cause := fmt.Sprintf("the replication factor is %d, but the cluster's number of brokers is %d", f.Replicas, len(f.Brokers))
	remedy := "start the missing brokers and check their logs, or lower the factor (see docs/guides/cluster.md#change-the-replication-factor)"
	f.add(UnderReplicated, ClusterObject, cause, remedy).after(catchUpDelay)
}

// group finds the most serious problem of a group, and reports whether the group has a majority.
func (f *finder) group(g *Group) (hasMajority bool) {
	object := GroupObject(g.ID)
	waitRemedy := "fix the problems of the named brokers. A replica that is only behind catches up automatically"
	var voters, working, inSync int
	var missing []string
	voterIsDown := false
	progressKnown := g.progressKnown()
	for _, m := range g.Members {
		if m.Voter {
			voters++
			// The leader may reach a member that the observing broker does not.
			if (m.Up || m.CaughtUp) && m.Stuck == "" && !m.Diverged {
				working++
			}
			voterIsDown = voterIsDown || !m.Up
		}
		if state := m.describe(progressKnown); state != "" {
			missing = append(missing, m.Node+" "+state)
		} else if progressKnown {
			inSync++
		}
	}
	switch need := voters/2 + 1; {
	case g.Pending || voters == 0:
		f.add(UnderReplicated, object, "the group has not started yet", "start the brokers that are assigned to the group").after(restartDelay)
	case working < need:
		cause := fmt.Sprintf("%d of %d voters work as seen from %s, and %d are required: %s", working, voters, f.Self, need, strings.Join(missing, ", "))
		f.add(NoMajority, object, cause+"; "+g.consequence(), f.majorityRemedy()).after(electionDelay)
		return false
	case g.Leader == "":
		cause := fmt.Sprintf("%s knows no leader although a majority is up; %s", f.Self, g.consequence())
		f.add(GroupWithoutLeader, object, cause, f.networkRemedy()+". Also check the brokers' disks and CPU").after(electionDelay)
	case inSync < g.Wanted:
		cause := fmt.Sprintf("%d of %d replicas are in sync", inSync, g.Wanted)
		if !progressKnown {
			cause = "no leader has reported which replicas are in sync"
		}
		if len(missing) > 0 {
			cause += ": " + strings.Join(missing, ", ")
		}
		f.add(UnderReplicated, object, cause, waitRemedy).after(briefDelay).skipsDelay = voterIsDown
	}
	return true
}

func (f *finder) majorityRemedy() string {
	return f.Platform.choose(
		"bring the missing brokers back or reconnect them, which loses nothing. If their disks are lost, see docs/operations/troubleshooting.md#quorum-lost",
		"bring the missing pods back or reconnect them, which loses nothing. If their volumes are lost, run 'kubectl felix recover'")
}

// progressKnown reports whether the members' CaughtUp fields come from a leader's report. During an election, followers
// can name a leader that has stopped or has not reported yet. A leader always reports itself as caught up.
func (g *Group) progressKnown() bool {
	return g.Leader != "" && slices.ContainsFunc(g.Members, func(m Member) bool { return m.CaughtUp })
}

// describe returns why a member is not an in-sync voter, or "" if no reason is known.
func (m *Member) describe(progressKnown bool) string {
	switch {
	case !m.Up:
		return "is down"
	case m.Diverged:
		return "has diverged"
	case m.Stuck != "":
		return "is stuck"
	case m.Restoring:
		return "is installing a snapshot"
	case progressKnown && !m.CaughtUp:
		return "is behind"
	case !m.Voter:
		return "is not a voter yet"
	}
	return ""
}

func (g *Group) consequence() string {
	if g.ID == 0 {
		return "streams and brokers cannot be changed"
	}
	return "the group's Quorum shards are unavailable"
}

// replicasOf finds a running broker's stuck and lagging replicas. They usually share a cause, so each kind is one finding.
func (f *finder) replicasOf(node string) {
	var stuck, lagging []uint32
	var why string
	var lag uint64
	onlyLearners := true
	for i := range f.Groups {
		g := &f.Groups[i]
		for _, m := range g.Members {
			switch {
			case m.Node != node || !m.Up || m.Diverged:
			case m.Stuck != "":
				if len(stuck) == 0 {
					why = m.Stuck
				}
				stuck = append(stuck, g.ID)
			case m.Restoring && g.Leader != "", !m.CaughtUp && g.progressKnown():
				lagging, lag = append(lagging, g.ID), lag+m.Lag
				onlyLearners = onlyLearners && !m.Voter
			}
		}
	}
	if len(stuck) > 0 {
		cause := fmt.Sprintf("broker %s makes no progress in %s: %s", node, groupsText(stuck), why)
		f.add(ReplicaStuck, BrokerObject(node), cause, f.diskRemedy(node)).after(briefDelay)
	}
	if len(lagging) > 0 {
		cause := fmt.Sprintf("broker %s has not caught up in %s, and is %d entries behind", node, groupsText(lagging), lag)
		remedy := "wait while felix_replica_fetched_bytes_total increases on the broker. Otherwise check its log, disk, network and CPU"
		n := f.add(ReplicaLagging, BrokerObject(node), cause, remedy).after(catchUpDelay)
		n.needsHistory = true
		if onlyLearners { // a group that lacks a replica meanwhile is under-replicated
			n.after(copyDelay).subject = "learner/" + node
		}
	}
}

func groupsText(ids []uint32) string {
	const named = 10
	switch {
	case len(ids) == 1:
		return fmt.Sprint("group ", ids[0])
	case len(ids) > named:
		return plural(len(ids), "group")
	}
	return "groups " + strings.Trim(fmt.Sprint(ids), "[]")
}
