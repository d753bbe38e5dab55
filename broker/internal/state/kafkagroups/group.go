package kafkagroups

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// The states of a group, by their names in Kafka's protocol.
const (
	StateEmpty      = "Empty"
	StatePreparing  = "PreparingRebalance"  // waiting for every member to join
	StateCompleting = "CompletingRebalance" // waiting for the leader's assignment
	StateStable     = "Stable"
	StateDead       = "Dead" // the group has neither members nor offsets
)

type result = wire.KafkaGroupResult

// input is everything that a group takes from outside.
type input struct {
	now time.Time
	// free is the number of bytes by which the group may grow.
	free int64
	// newID returns a unique member ID that starts with the given prefix.
	newID func(prefix string) string
}

// group is the membership of one Kafka group.
type group struct {
	state                          string
	generation                     int32
	protocolType, protocol, leader string

	members   map[string]*member
	instances map[string]string    // member IDs of static members, by instance
	issued    map[string]time.Time // expiry of the IDs whose clients have not joined yet
	protocols counter
	streams   counter
	joined    int    // number of members with joined set
	joins     uint64 // source of member.order
	bytes     int64
	// lastStreams is the subscription of the last member that was removed, until the coordinator takes it.
	lastStreams []string

	// notBefore is the earliest time at which a rebalance completes.
	notBefore time.Time
	// deadline is when the group stops waiting for members to join or to sync. It is zero if there is none or it has passed.
	deadline time.Time
	// due is zero or a time at which tick must be called. No timeout ends before it.
	due time.Time
	// changes counts the events after which the group must be stored, and a pending request may have another result.
	changes uint64
}

func newGroup(notBefore time.Time) *group {
	return &group{
		state: StateEmpty, notBefore: notBefore, members: make(map[string]*member), instances: make(map[string]string),
		issued: make(map[string]time.Time), protocols: make(counter), streams: make(counter),
	}
}

// unused reports whether the group can be forgotten.
func (g *group) unused() bool { return len(g.members) == 0 && len(g.issued) == 0 }

func (g *group) add(k *member) {
	g.members[k.ID], g.lastStreams = k, nil
	if k.Instance != "" {
		g.instances[k.Instance] = k.ID
	}
	g.count(k, 1)
}

func (g *group) remove(k *member) {
	delete(g.members, k.ID)
	delete(g.instances, k.Instance)
	if g.count(k, -1); len(g.members) == 0 {
		g.lastStreams = k.Streams
	}
}

func (g *group) count(k *member, n int) {
	g.bytes += int64(n) * k.size()
	if k.joined {
		g.joined += n
	}
	for i, p := range k.protocols {
		if !slices.ContainsFunc(k.protocols[:i], func(earlier wire.KafkaBlob) bool { return earlier.Name == p.Name }) {
			g.protocols.add(p.Name, n)
		}
	}
	for _, s := range k.Streams {
		g.streams.add(s, n)
	}
}

// sorted returns the members in the order in which they joined.
func (g *group) sorted() []*member {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *member) int { return cmp.Compare(a.order, b.order) })
}

// checkGrowth returns an error code unless the group may grow by n bytes.
func (g *group) checkGrowth(n int64, in input) int16 {
	switch {
	case n <= 0:
		return 0
	case g.bytes+n > maxGroupBytes:
		return codeGroupMaxSizeReached
	case n > in.free:
		return codeCoordinatorNotAvailable
	}
	return 0
}

// find returns the member that sent a request, or an error code.
func (g *group) find(sender *wire.KafkaMember) (*member, int16) {
	if sender.Instance != "" {
		switch id, ok := g.instances[sender.Instance]; {
		case !ok:
			return nil, codeUnknownMemberID
		case id != sender.ID:
			return nil, codeFencedInstanceID
		}
	}
	if k := g.members[sender.ID]; k != nil {
		return k, 0
	}
	return nil, codeUnknownMemberID
}

// findCurrent is like find for a request that must name the current generation. It renews the member's session.
func (g *group) findCurrent(m *wire.KafkaGroup, now time.Time) (*member, int16) {
	k, code := g.find(&m.Member)
	switch {
	case code != 0:
		return nil, code
	case m.Generation != g.generation:
		return nil, codeIllegalGeneration
	}
	g.renew(k, now)
	return k, 0
}

func (g *group) renew(k *member, now time.Time) {
	k.expires = now.Add(k.session)
	g.wakeAt(k.expires)
}

func (g *group) wakeAt(t time.Time) {
	if !t.IsZero() && (g.due.IsZero() || t.Before(g.due)) {
		g.due = t
	}
}

func (g *group) heartbeat(m *wire.KafkaGroup, in input) result {
	_, code := g.findCurrent(m, in.now)
	if code == 0 && g.state == StatePreparing {
		code = codeRebalanceInProgress
	}
	return result{Code: code}
}

// checkCommit decides whether the sender may commit offsets. Members commit while a rebalance is being prepared, before
// they give up their partitions. A client that is not a member may commit only while the group has no members.
func (g *group) checkCommit(m *wire.KafkaGroup, in input) result {
	if m.Generation < 0 && len(g.members) == 0 {
		return result{}
	}
	_, code := g.findCurrent(m, in.now)
	if code == 0 && g.state == StateCompleting {
		code = codeRebalanceInProgress
	}
	return result{Code: code}
}

// leave removes a member. An administrator names a static member by its instance alone.
func (g *group) leave(m *wire.KafkaGroup, in input) result {
	sender := m.Member
	if sender.ID == "" {
		sender.ID = g.instances[sender.Instance]
	}
	if g.withdraw(sender.ID) {
		g.tryCompleteJoin(in.now)
		return result{}
	}
	k, code := g.find(&sender)
	if code == 0 {
		g.remove(k)
		g.changes++
		g.rebalance(in.now)
	}
	return result{Code: code}
}

// withdraw forgets an issued ID, and reports whether there was one.
func (g *group) withdraw(id string) bool {
	_, ok := g.issued[id]
	if ok {
		delete(g.issued, id)
		g.bytes -= memberOverhead
	}
	return ok
}

// waiting reports whether a member waits for other members. It sends no heartbeats then, so its session does not expire.
func (g *group) waiting(k *member) bool {
	return g.state == StatePreparing && k.joined || g.state == StateCompleting && k.synced
}

// tick applies the timeouts that have ended.
func (g *group) tick(now time.Time) {
	if g.due.IsZero() || now.Before(g.due) {
		return
	}
	late := !g.deadline.IsZero() && !now.Before(g.deadline)
	for id, expires := range g.issued {
		if !now.Before(expires) || late && g.state == StatePreparing {
			g.withdraw(id)
		}
	}
	before := len(g.members)
	for _, k := range g.members {
		// As in Kafka, a static member that misses the join remains until its session expires or it misses the sync.
		missed := g.state == StatePreparing && !k.joined && k.Instance == "" || g.state != StatePreparing && !k.synced
		if late && missed || !g.waiting(k) && !now.Before(k.expires) {
			g.remove(k)
		}
	}
	if late {
		g.deadline = time.Time{}
		if g.state == StatePreparing && g.joined == 0 { // no member could lead the next generation
			g.startDeadline(now, minSession) // repeating a shorter timeout would keep the coordinator busy
		}
	}
	if len(g.members) < before {
		g.changes++
		g.rebalance(now)
	}
	g.tryCompleteJoin(now)

	g.due = g.deadline
	if now.Before(g.notBefore) {
		g.wakeAt(g.notBefore)
	}
	for _, expires := range g.issued {
		g.wakeAt(expires)
	}
	for _, k := range g.members {
		if !g.waiting(k) {
			g.wakeAt(k.expires)
		}
	}
}

// summary describes the group without its members.
func (g *group) summary(name string) wire.KafkaGroupInfo {
	return wire.KafkaGroupInfo{
		Group: name, State: g.state, ProtocolType: g.protocolType, Generation: g.generation, Streams: slices.Sorted(maps.Keys(g.streams)),
	}
}

// describe describes the group with its members. As in Kafka, only a stable group reports metadata. Members keep their
// assignments until the next generation starts.
func (g *group) describe(name string) wire.KafkaGroupInfo {
	info := g.summary(name)
	if g.state == StateStable {
		info.Protocol, info.Leader = g.protocol, g.leader
	}
	for _, k := range g.sorted() {
		m := k.KafkaMember
		if m.Metadata, _ = k.metadata(g.protocol); g.state != StateStable {
			m.Metadata = nil
		}
		info.Members = append(info.Members, m)
	}
	return info
}
