package kafkagroups

import (
	"cmp"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// join adds or updates a member, and returns its generation once every member has joined.
func (g *group) join(m *wire.KafkaGroup, in input) result {
	old, code := g.predecessor(&m.Member)
	switch {
	case code != 0:
		return result{Code: code}
	case !g.compatible(m, old):
		return result{Code: codeInconsistentProtocol}
	case old == nil && m.Member.ID == "" && len(g.members)+len(g.issued) >= maxMembers:
		return result{Code: codeGroupMaxSizeReached}
	}
	id := m.Member.ID
	if id == "" {
		id = in.newID(cmp.Or(m.Member.Instance, m.Member.ClientID))
	}
	k := newMember(m, id)
	if old != nil {
		k.order, k.Instance, k.Assignment, k.joined, k.synced = old.order, old.Instance, old.Assignment, old.joined, old.synced
	}
	if code := g.checkGrowth(k.size()-old.size(), in); code != 0 {
		return result{Code: code}
	}
	if m.Member.ID == "" && m.RequireID && k.Instance == "" {
		g.issued[id], g.bytes = in.now.Add(k.session), g.bytes+memberOverhead
		g.wakeAt(g.issued[id])
		return result{Code: codeMemberIDRequired, MemberID: id}
	}
	leader := g.leader
	g.replace(old, k)
	g.protocolType = m.ProtocolType
	g.renew(k, in.now)
	if g.keepsGeneration(old, k) {
		// A static leader that restarted sees its previous ID as the leader, so that it computes no new assignment.
		return g.joinResult(k, leader)
	}
	if g.state != StatePreparing {
		g.prepare(in.now)
	}
	if !k.joined {
		k.joined = true
		g.joined++
	}
	if g.tryCompleteJoin(in.now); g.state == StatePreparing {
		return result{Pending: true, MemberID: id}
	}
	return g.joinResult(k, g.leader)
}

// predecessor returns the member that a join replaces, or nil if the join adds a member.
func (g *group) predecessor(sender *wire.KafkaMember) (*member, int16) {
	if sender.ID == "" {
		return g.members[g.instances[sender.Instance]], 0
	}
	if _, issued := g.issued[sender.ID]; issued && sender.Instance == "" {
		return nil, 0
	}
	return g.find(sender)
}

// compatible reports whether a join names a protocol that all members except old support.
func (g *group) compatible(m *wire.KafkaGroup, old *member) bool {
	others := len(g.members)
	if old != nil {
		others--
	}
	return others == 0 || m.ProtocolType == g.protocolType && slices.ContainsFunc(m.Protocols, func(p wire.KafkaBlob) bool {
		supporters := g.protocols[p.Name]
		if old != nil {
			if _, ok := old.metadata(p.Name); ok {
				supporters--
			}
		}
		return supporters == others
	})
}

// replace puts k in the place of old, which is nil for a new member.
func (g *group) replace(old, k *member) {
	if old == nil {
		g.withdraw(k.ID)
		g.joins++
		k.order = g.joins
	} else {
		g.remove(old)
		if old.ID != k.ID {
			g.changes++ // a pending request of the previous instance is now fenced
		}
		if g.leader == old.ID {
			g.leader = k.ID
		}
	}
	g.add(k)
}

// keepsGeneration reports whether k, which has replaced old, continues in the current generation.
func (g *group) keepsGeneration(old, k *member) bool {
	switch {
	case old == nil || g.state == StatePreparing:
		return false
	case old.ID != k.ID:
		// A static member restarted. Its metadata differs, because it no longer lists the partitions that it owned. While
		// the group is completing, the leader's assignment would name the previous ID.
		return g.state == StateStable && g.selectProtocol() == g.protocol && slices.Equal(old.Streams, k.Streams)
	}
	// The leader of a stable group joins to request a new assignment, for example after partitions were added.
	return k.sameProtocols(old) && (g.state == StateCompleting || k.ID != g.leader)
}

func (g *group) joinResult(k *member, leader string) result {
	info := wire.KafkaGroupInfo{ProtocolType: g.protocolType, Protocol: g.protocol, Generation: g.generation, Leader: leader}
	if k.ID == leader {
		for _, other := range g.sorted() {
			metadata, _ := other.metadata(g.protocol)
			info.Members = append(info.Members, wire.KafkaMember{ID: other.ID, Instance: other.Instance, Metadata: metadata})
		}
	}
	return result{MemberID: k.ID, Info: info}
}

// rebalance starts a rebalance after members were removed, or continues the one in progress.
func (g *group) rebalance(now time.Time) {
	if g.state != StatePreparing {
		g.prepare(now)
	}
	g.tryCompleteJoin(now)
}

func (g *group) prepare(now time.Time) {
	g.enter(StatePreparing, now)
	g.startDeadline(now, 0)
	if now.Before(g.notBefore) {
		g.wakeAt(g.notBefore)
	}
}

// enter changes the state, and restarts the sessions of the members that were waiting for the change.
func (g *group) enter(state string, now time.Time) {
	for _, k := range g.members {
		if g.waiting(k) {
			g.renew(k, now)
		}
		k.joined = false
	}
	g.state, g.joined = state, 0
	g.changes++
}

// startDeadline gives the members the longest of their rebalance timeouts to join or to sync, but at least minimum.
func (g *group) startDeadline(now time.Time, minimum time.Duration) {
	longest := minimum
	for _, k := range g.members {
		longest = max(longest, k.rebalance)
	}
	g.deadline = now.Add(longest)
	if g.deadline.Before(g.notBefore) {
		g.deadline = g.notBefore
	}
	g.wakeAt(g.deadline)
}

// tryCompleteJoin starts the next generation if every member has joined, or if the deadline has passed.
func (g *group) tryCompleteJoin(now time.Time) {
	switch {
	case g.state != StatePreparing:
		return
	case len(g.members) == 0:
		g.enter(StateEmpty, now)
		g.protocol, g.leader, g.deadline = "", "", time.Time{}
		return
	case g.joined == 0, g.joined < len(g.members) && !g.deadline.IsZero(), len(g.issued) > 0, now.Before(g.notBefore):
		return
	}
	if leader := g.members[g.leader]; leader == nil || !leader.joined {
		members := g.sorted()
		g.leader = members[slices.IndexFunc(members, func(k *member) bool { return k.joined })].ID
	}
	g.enter(StateCompleting, now)
	g.startDeadline(now, 0)
	g.generation++
	g.protocol = g.selectProtocol()
	for _, k := range g.members {
		g.bytes -= int64(len(k.Assignment))
		k.Assignment, k.synced = nil, false
		g.renew(k, now) // also for an absent static member, as in Kafka
	}
}

// selectProtocol returns the protocol that most members prefer among those that all of them support.
func (g *group) selectProtocol() (best string) {
	votes := make(counter)
	for _, k := range g.sorted() {
		i := slices.IndexFunc(k.protocols, func(p wire.KafkaBlob) bool { return g.protocols[p.Name] == len(g.members) })
		name := k.protocols[i].Name // compatible guarantees a common protocol
		if votes[name]++; votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// sync stores the leader's assignment, and returns the sender's part of it once there is one.
func (g *group) sync(m *wire.KafkaGroup, in input) result {
	k, code := g.findCurrent(m, in.now)
	switch {
	case code != 0:
		return result{Code: code}
	case m.ProtocolType != "" && m.ProtocolType != g.protocolType, m.Protocol != "" && m.Protocol != g.protocol:
		return result{Code: codeInconsistentProtocol}
	case g.state == StatePreparing:
		return result{Code: codeRebalanceInProgress}
	case g.state == StateCompleting && k.ID == g.leader:
		if code := g.assign(m.Assignments, in); code != 0 {
			return result{Code: code}
		}
	}
	if k.synced = true; g.state == StateCompleting {
		return result{Pending: true, MemberID: k.ID}
	}
	return result{Assignment: k.Assignment, Info: wire.KafkaGroupInfo{ProtocolType: g.protocolType, Protocol: g.protocol}}
}

func (g *group) assign(assignments []wire.KafkaBlob, in input) int16 {
	var growth int64
	for _, a := range assignments {
		growth += int64(len(a.Data))
	}
	if code := g.checkGrowth(growth, in); code != 0 {
		return code
	}
	for _, a := range assignments {
		if k := g.members[a.Name]; k != nil {
			g.bytes += int64(len(a.Data) - len(k.Assignment))
			k.Assignment = a.Data
		}
	}
	g.enter(StateStable, in.now)
	return 0
}
