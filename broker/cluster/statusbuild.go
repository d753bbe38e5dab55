package cluster

import (
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
)

// statusOf builds a Status from the catalog and the brokers' last reports.
func statusOf(st *catalog.State, lastReports map[string]lastReport, leader func(uint32) (string, uint64)) Status {
	s := Status{Cluster: st.Cluster(), Settings: st.Settings()}
	up := func(node, instance string) bool {
		w, ok := lastReports[node]
		return ok && !w.receivedAt.IsZero() && w.failure == "" && w.report.Instance == instance
	}
	for _, g := range st.Groups() {
		s.Groups = append(s.Groups, groupStatus(&g, lastReports, leader, up))
	}
	for _, b := range st.Brokers() {
		w := lastReports[b.NodeID]
		bs := BrokerStatus{Broker: b, Up: up(b.NodeID, b.Instance), Trouble: w.failure, Heard: w.receivedAt}
		if w.report.Instance == b.Instance {
			bs.Facts = w.report.Facts
		}
		if bs.Up && w.report.Load != nil {
			bs.Load = brokerLoad(&w.report)
		}
		if bs.Up && w.report.Clock != nil {
			bs.ClockProblem = w.report.Clock.Describe()
		}
		if !bs.Up && bs.Trouble == "" {
			bs.Trouble = "no status report received yet"
		}
		s.Brokers = append(s.Brokers, bs)
	}
	for i := range s.Brokers {
		assessBroker(&s.Brokers[i], s.Groups)
	}
	s.countShards(st, lastReports)
	for i := range s.Brokers {
		s.Brokers[i].countAssignments(st)
	}
	s.Diverged = divergedReplicas(s.Brokers, lastReports)
	return s
}

func groupStatus(
	g *catalog.Group, lastReports map[string]lastReport, leader func(uint32) (string, uint64), up func(node, instance string) bool,
) GroupStatus {
	out := GroupStatus{ID: g.ID, Target: g.Target}
	out.Leader, out.Term = leader(g.ID)
	leaderView := lastReports[out.Leader].report.group(g.ID)
	if leaderView == nil || !leaderView.Leading || lastReports[out.Leader].failure != "" {
		leaderView = nil
		if !hasFollower(lastReports, g.ID, out.Leader) {
			out.Leader = ""
		}
	}
	members := g.Members
	if leaderView != nil {
		out.Next = leaderView.Next
		members = nil
		for _, m := range leaderView.Members {
			members = append(members, catalog.Member{Node: m.Node, Instance: m.Instance, Voter: m.Voter})
		}
	}
	for _, m := range members {
		ms := MemberStatus{Node: m.Node, Instance: m.Instance, Voter: m.Voter, Up: up(m.Node, m.Instance)}
		if leaderView != nil {
			i := slices.IndexFunc(leaderView.Members, func(r memberReport) bool { return r.Node == m.Node && r.Instance == m.Instance })
			ms.CaughtUp, ms.Lag = leaderView.Members[i].CaughtUp, leaderView.Members[i].Lag
			if leaderView.Members[i].Diverged {
				ms.State = "diverged from the majority"
			}
		}
		own := ownLastReport(lastReports, m, g.ID)
		if ms.Up && (own == nil || own.Leader == "") { // the leader's view can date from before the member's restart
			ms.CaughtUp = false
		}
		if own != nil {
			ms.Applied = own.Applied
			switch {
			case own.Stuck != "":
				ms.State = own.Stuck
			case own.Restoring:
				ms.State = "installing a snapshot"
			}
		}
		out.Members = append(out.Members, ms)
	}
	slices.SortFunc(out.Members, func(a, b MemberStatus) int {
		return slices.Compare([]string{a.Node, a.Instance}, []string{b.Node, b.Instance})
	})
	return out
}

// hasFollower reports whether any reachable broker reports leader as the leader of group.
func hasFollower(lastReports map[string]lastReport, group uint32, leader string) bool {
	for _, w := range lastReports {
		if own := w.report.group(group); w.failure == "" && own != nil && own.Leader == leader {
			return true
		}
	}
	return false
}

// ownLastReport returns the status that member m last reported for its own replica of group, or nil.
func ownLastReport(lastReports map[string]lastReport, m catalog.Member, group uint32) *groupReport {
	w, ok := lastReports[m.Node]
	if !ok || w.report.Instance != m.Instance {
		return nil
	}
	return w.report.group(group)
}

// assessBroker fills in a broker's replica and leader counts and its InSync, CanStop and Because fields.
func assessBroker(b *BrokerStatus, groups []GroupStatus) {
	b.InSync, b.CanStop = b.Up, true
	if !b.Up {
		b.Because = append(b.Because, "it is unreachable")
	}
	self := serverOf(b.Broker)
	var notYetVoter, minority []uint32
	var lagging lagSummary
	for i := range groups {
		g := &groups[i]
		meta := g.ID == catalog.MetadataGroup
		voters, caught, hasLeader := 0, 0, false
		var own *MemberStatus
		for k := range g.Members {
			m := &g.Members[k]
			isSelf := quorum.Server{Node: m.Node, Instance: m.Instance} == self
			hasLeader = hasLeader || m.CaughtUp // a leader that has resumed is always caught up
			if isSelf {
				own = m
			}
			if m.Voter {
				voters++
				if !isSelf && m.CaughtUp && m.Up && m.State == "" {
					caught++
				}
			}
		}
		if slices.Contains(g.Target, b.NodeID) && (own == nil || !own.Voter) {
			notYetVoter = append(notYetVoter, g.ID)
		}
		if own == nil {
			continue
		}
		if !meta {
			b.Holds.Replicas++
		}
		b.Holds.Voter = b.Holds.Voter || meta && own.Voter
		if g.Leader == b.NodeID && !meta {
			b.Holds.Leads++
		}
		if b.Up {
			lagging.add(g.ID, own, hasLeader)
		}
		if need := voters/2 + 1; own.Voter && caught < need {
			minority = append(minority, g.ID)
		}
	}
	for _, reason := range lagging.reasons() {
		b.markOutOfSync("%s", reason)
	}
	if len(notYetVoter) > 0 {
		b.markOutOfSync("it is not yet a voter of %s", groupsText(notYetVoter))
	}
	if len(minority) > 0 {
		b.CanStop = false
		b.Because = append(b.Because, "stopping it would leave no majority in "+groupsText(minority))
	}
}

// countAssignments raises a draining broker's counts to the assignments that block its removal. The leaders' reports
// omit a replica that is assigned but not yet added, or whose removal the catalog has yet to record.
func (b *BrokerStatus) countAssignments(st *catalog.State) {
	if !b.Draining {
		return
	}
	holdings := st.Holdings(b.NodeID)
	assigned := len(holdings.Groups)
	if b.Holds.Voter {
		assigned-- // the metadata group
	}
	b.Holds.Replicas, b.Holds.Shards = max(b.Holds.Replicas, assigned), holdings.Shards
}

func groupsText(ids []uint32) string {
	if len(ids) == 1 {
		return fmt.Sprintf("group %d", ids[0])
	}
	return "groups " + strings.Trim(fmt.Sprint(ids), "[]")
}

func (b *BrokerStatus) markOutOfSync(format string, args ...any) {
	b.InSync = false
	b.Because = append(b.Because, fmt.Sprintf(format, args...))
}

// countShards counts each broker's unreplicated shards and lists the migrations in progress.
func (s *Status) countShards(st *catalog.State, lastReports map[string]lastReport) {
	for i := range s.Brokers {
		s.Brokers[i].Holds.Shards = st.ShardsOwnedBy(s.Brokers[i].NodeID)
	}
	for e := range st.Unsettled() {
		for i, p := range e.Places {
			if p.Moving != "" {
				m := MoveStatus{Stream: e.Spec.Name, Shard: uint32(i), From: p.Owner, To: p.Moving}
				for _, r := range lastReports[p.Moving].report.Moves {
					if r.Stream == e.Spec.Name.String() && r.Shard == m.Shard {
						m.Problem = r.Error
					}
				}
				s.Moves = append(s.Moves, m)
			}
		}
	}
}
