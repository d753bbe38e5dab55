package kafkagroups

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func joinRequest(id, instance string, protocols ...string) *wire.KafkaGroup {
	m := &wire.KafkaGroup{
		TenantID: "t", Namespace: "n", Group: "g", Op: wire.KafkaJoin, ProtocolType: "consumer", SessionMS: 10_000, RebalanceMS: 30_000,
		Member: wire.KafkaMember{ID: id, Instance: instance, Streams: []string{"s"}},
	}
	for _, p := range protocols {
		m.Protocols = append(m.Protocols, wire.KafkaBlob{Name: p, Data: []byte(p)})
	}
	return m
}

// memberRequest returns a request of the member that received a join result. A leader assigns each member its own ID
// and the generation.
func memberRequest(op wire.KafkaOp, joined *result) *wire.KafkaGroup {
	m := &wire.KafkaGroup{TenantID: "t", Namespace: "n", Group: "g", Op: op, Member: wire.KafkaMember{ID: joined.MemberID}, Generation: joined.Info.Generation}
	m.Granted = []string{"s"}
	for _, k := range joined.Info.Members {
		m.Assignments = append(m.Assignments, wire.KafkaBlob{Name: k.ID, Data: fmt.Append(nil, k.ID, m.Generation)})
	}
	return m
}

// testGroup drives a group with its own clock.
type testGroup struct {
	*group

	t   *testing.T
	now time.Time
	ids int
}

func newTestGroup(t *testing.T) *testGroup {
	return &testGroup{group: newGroup(time.Time{}), t: t, now: time.Unix(1, 0)}
}

func (g *testGroup) do(m *wire.KafkaGroup) *result {
	r := g.apply(m, input{now: g.now, free: 1 << 30, newID: func(string) string { g.ids++; return fmt.Sprint("m", g.ids) }})
	return &r
}

func (g *testGroup) want(code int16, m *wire.KafkaGroup) *result {
	g.t.Helper()
	r := g.do(m)
	if r.Code != code {
		g.t.Fatalf("%s of %q: code %d, want %d", m.Op, m.Member.ID, r.Code, code)
	}
	return r
}

func (g *testGroup) pass(d time.Duration) {
	g.now = g.now.Add(d)
	g.tick(g.now)
}

// stablePair returns a stable group with the static members a, which leads, and b.
func stablePair(t *testing.T) (g *testGroup, a, b *result) {
	g = newTestGroup(t)
	a = g.want(0, joinRequest("", "a", "range"))
	b = g.want(0, joinRequest("", "b", "sticky", "range"))
	a = g.want(0, joinRequest(a.MemberID, "a", "range"))
	b = g.want(0, joinRequest(b.MemberID, "b", "sticky", "range"))
	g.want(codeRebalanceInProgress, memberRequest(wire.KafkaCommit, b))
	g.want(0, memberRequest(wire.KafkaSync, a))
	g.want(0, memberRequest(wire.KafkaSync, b))
	if g.state != StateStable || g.protocol != "range" || len(a.Info.Members) != 2 || len(b.Info.Members) != 0 {
		t.Fatalf("state %s, protocol %s, results %+v and %+v", g.state, g.protocol, a, b)
	}
	return g, a, b
}

func TestStaticMemberRestartsWithoutRebalance(t *testing.T) {
	g, old, b := stablePair(t)
	a := g.want(0, joinRequest("", "a", "range"))
	if a.Info.Generation != old.Info.Generation || a.Info.Leader == a.MemberID {
		t.Errorf("the restarted leader received %+v", a)
	}
	if got := g.want(0, memberRequest(wire.KafkaSync, a)).Assignment; string(got) != fmt.Sprint(old.MemberID, old.Info.Generation) {
		t.Errorf("assignment %q", got)
	}
	g.want(0, memberRequest(wire.KafkaHeartbeat, b))
	g.want(codeFencedInstanceID, joinRequest(old.MemberID, "a", "range"))
}

func TestSessionTimeoutStartsRebalance(t *testing.T) {
	g, a, b := stablePair(t)
	g.pass(9 * time.Second)
	g.want(0, memberRequest(wire.KafkaHeartbeat, b))
	g.pass(time.Second)
	g.want(codeUnknownMemberID, memberRequest(wire.KafkaCommit, a))
	g.want(codeRebalanceInProgress, memberRequest(wire.KafkaHeartbeat, b))
	g.want(0, memberRequest(wire.KafkaCommit, b))
	if r := g.want(0, joinRequest(b.MemberID, "b", "sticky", "range")); r.Info.Leader != b.MemberID || r.Info.Protocol != "sticky" {
		t.Errorf("the survivor received %+v", r)
	}
	g.want(codeIllegalGeneration, memberRequest(wire.KafkaCommit, b))
}

// heartbeatFor passes time in which members only send heartbeats to a group that is preparing a rebalance.
func (g *testGroup) heartbeatFor(d time.Duration, members ...*result) {
	g.t.Helper()
	for range d / (5 * time.Second) {
		for _, k := range members {
			g.want(codeRebalanceInProgress, memberRequest(wire.KafkaHeartbeat, k))
		}
		g.pass(5 * time.Second)
	}
}

func TestRebalanceTimeoutRemovesDynamicMemberThatOnlyHeartbeats(t *testing.T) {
	g := newTestGroup(t)
	absent := g.want(0, joinRequest("", "", "range"))
	joining := g.want(0, joinRequest("", "", "range"))
	g.heartbeatFor(30*time.Second, absent)
	if r := g.want(0, joinRequest(joining.MemberID, "", "range")); len(r.Info.Members) != 1 {
		t.Errorf("the leader received %+v", r)
	}
}

func TestRebalanceTimeoutRetainsStaticMember(t *testing.T) {
	g, a, b := stablePair(t)
	g.want(0, joinRequest(b.MemberID, "b", "range"))
	g.heartbeatFor(30*time.Second, a)
	b = g.want(0, joinRequest(b.MemberID, "b", "range"))
	if b.Info.Leader != b.MemberID || len(b.Info.Members) != 2 {
		t.Fatalf("the member that joined received %+v", b)
	}
	g.want(0, memberRequest(wire.KafkaSync, b))
	g.pass(9 * time.Second) // the rebalance has restarted the absent member's session
	restarted := g.want(0, joinRequest("", "a", "range"))
	if got := g.want(0, memberRequest(wire.KafkaSync, restarted)).Assignment; string(got) != fmt.Sprint(a.MemberID, b.Info.Generation) {
		t.Errorf("the restarted member received the assignment %q", got)
	}
}

func TestRebalanceWithoutJoinsWaitsForAnotherTimeout(t *testing.T) {
	g, a, b := stablePair(t)
	g.prepare(g.now)
	g.heartbeatFor(35*time.Second, a, b)
	if r := g.want(0, joinRequest(b.MemberID, "b", "range")); !r.Pending {
		t.Fatalf("the first member to join received %+v", r)
	}
	g.heartbeatFor(25*time.Second, a)
	if g.state != StateCompleting || g.leader != b.MemberID || len(g.members) != 2 {
		t.Errorf("state %s, leader %s and %d members", g.state, g.leader, len(g.members))
	}
}

func TestRebalanceWithoutJoinsLimitsItsWakeUps(t *testing.T) {
	g, join := newTestGroup(t), joinRequest("", "a", "range")
	join.RebalanceMS = 1
	g.want(0, memberRequest(wire.KafkaSync, g.want(0, join)))
	g.prepare(g.now)
	wakeUps := 0
	for ; len(g.members) > 0; wakeUps++ {
		g.pass(g.due.Sub(g.now))
	}
	if limit := 1 + int(millis(join.SessionMS)/minSession); wakeUps > limit {
		t.Errorf("%d wake-ups until the session expired, want at most %d", wakeUps, limit)
	}
}

func TestInvalidRequestsLeaveGroupStable(t *testing.T) {
	g, _, _ := stablePair(t)
	large := joinRequest("", "", "range")
	large.Protocols[0].Data = make([]byte, maxGroupBytes)
	g.want(codeGroupMaxSizeReached, large)
	g.want(codeInconsistentProtocol, joinRequest("", "", "sticky"))
	g.want(codeUnknownMemberID, joinRequest("stranger", "", "range"))
	g.want(codeUnknownMemberID, &wire.KafkaGroup{Op: wire.KafkaCommit, Generation: -1})
	if g.state != StateStable {
		t.Errorf("state %s", g.state)
	}
}

// randomClient follows the protocol one request at a time.
type randomClient struct {
	instance, id string
	next         wire.KafkaOp
	joined       *result
}

func (c *randomClient) step(g *testGroup) {
	m := joinRequest(c.id, c.instance, "range")
	if m.RequireID = true; c.next != wire.KafkaJoin {
		m = memberRequest(c.next, c.joined)
	}
	switch r := g.do(m); {
	case r.Pending, r.Code == codeMemberIDRequired:
		c.id = r.MemberID
	case r.Code == codeUnknownMemberID, r.Code == codeFencedInstanceID:
		c.id, c.next = "", wire.KafkaJoin
	case r.Code != 0:
		c.next = wire.KafkaJoin
	case c.next == wire.KafkaJoin:
		c.id, c.joined, c.next = r.MemberID, r, wire.KafkaSync
	case c.next == wire.KafkaSync:
		if want := fmt.Sprint(c.id, m.Generation); c.instance == "" && string(r.Assignment) != want {
			g.t.Fatalf("assignment %q, want %q", r.Assignment, want)
		}
		c.next = wire.KafkaHeartbeat
	}
}

func (g *testGroup) checkInvariants() {
	bytes, joined := int64(len(g.issued))*memberOverhead, 0
	for _, k := range g.members {
		if bytes += k.size(); k.joined {
			joined++
		}
		if !g.waiting(k) && (g.due.IsZero() || k.expires.Before(g.due)) {
			g.t.Fatalf("the session of %s ends before the next tick", k.ID)
		}
	}
	if bytes != g.bytes || joined != g.joined || (g.state == StateEmpty) != (len(g.members) == 0) || g.protocols["range"] != len(g.members) {
		g.t.Fatalf("inconsistent group %+v", g.group)
	}
}

func TestGroupConvergesAfterRandomRebalances(t *testing.T) {
	for seed := range uint64(200) {
		random, g := rand.New(rand.NewPCG(testkit.Seed(t), seed)), newTestGroup(t)
		clients := []*randomClient{{}, {}, {}, {instance: "a"}, {instance: "b"}}
		for _, c := range clients {
			c.next = wire.KafkaJoin
		}
		for range 300 {
			switch c := clients[random.IntN(len(clients))]; random.IntN(20) {
			case 0: // a crash
				c.id, c.next = "", wire.KafkaJoin
			case 1:
				g.do(&wire.KafkaGroup{Op: wire.KafkaLeave, Member: wire.KafkaMember{ID: c.id, Instance: c.instance}})
			case 2: // a cooperative member rejoins after it has revoked partitions
				c.next = wire.KafkaJoin
			case 3, 4:
				g.pass(time.Duration(random.IntN(8000)) * time.Millisecond)
			case 5: // the coordinator changes
				if len(g.members) > 0 {
					text, err := json.Marshal(g.snapshot())
					testkit.Must(t, err)
					g.group, err = restoreGroup(deflated(text), g.now)
					testkit.Must(t, err)
				}
			default:
				c.step(g)
			}
			g.checkInvariants()
		}
		for range 100 {
			for _, c := range clients {
				c.step(g)
			}
			g.pass(time.Second)
		}
		for _, c := range clients {
			if g.state != StateStable || len(g.members) != len(clients) || c.next != wire.KafkaHeartbeat || c.joined.Info.Generation != g.generation {
				t.Fatalf("seed %d: client %+v in group %+v", seed, c, g.group)
			}
		}
		g.pass(time.Minute)
		if !g.unused() || g.bytes != 0 {
			t.Fatalf("seed %d: the abandoned group is %+v", seed, g.group)
		}
	}
}

func TestCoordinatorGathersMembersAndReleasesMemory(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c, term := startCoordinator(t, nil)
		budget := c.memory
		serve := func(m *wire.KafkaGroup) *result { return c.Serve(context.Background(), m) }
		var members sync.WaitGroup
		joined := make([]*result, 8)
		for i := range joined {
			members.Go(func() {
				time.Sleep(time.Duration(i) * 300 * time.Millisecond)
				joined[i] = serve(joinRequest("", "", "range"))
				if r := serve(memberRequest(wire.KafkaSync, joined[i])); string(r.Assignment) != joined[i].MemberID+"1" {
					t.Errorf("member %d received %+v", i, r)
				}
			})
		}
		members.Wait()
		other := joinRequest("", "", "range")
		other.Member.Streams = []string{"other"}
		if r := serve(other); len(r.Need) != 1 || r.Need[0] != "s" {
			t.Errorf("a join without permission on the group's stream received %+v", r)
		}
		large := joinRequest("", "", "range")
		large.Protocols[0].Data = make([]byte, 3<<20)
		if r := serve(large); r.Code != codeCoordinatorNotAvailable || budget.Used(memory.Subscriptions) == 0 {
			t.Errorf("a join above the tenant's memory received code %d", r.Code)
		}
		term.Add(1)
		if r := serve(memberRequest(wire.KafkaHeartbeat, joined[0])); r.Code != codeUnknownMemberID {
			t.Errorf("a heartbeat in the next term received code %d", r.Code)
		}
		serve(joinRequest("", "", "range"))
		time.Sleep(11 * time.Second)
		if used := budget.Used(memory.Subscriptions); used != 0 {
			t.Errorf("%d bytes remain after the last session ended", used)
		}
	})
}
