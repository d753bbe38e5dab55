package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/catalog"
)

// statusFixture is a catalog with brokers a, b and c, and their status reports. Group 1 is on all three and a leads
// it.
type statusFixture struct {
	st          *catalog.State
	lastReports map[string]lastReport
	index       uint64
}

func newStatusFixture(t *testing.T) *statusFixture {
	s := &statusFixture{st: catalog.New(), lastReports: make(map[string]lastReport)}
	s.do(t, catalog.FoundCluster{Cluster: "c1", Settings: catalog.Settings{Groups: 1}, Founder: catalog.Broker{NodeID: "a", Instance: "1", Peer: "a:1"}})
	for _, node := range []string{"b", "c"} {
		s.do(t, catalog.RegisterBroker{Broker: catalog.Broker{NodeID: node, Instance: "1", Peer: node + ":1"}})
	}
	all := []string{"a", "b", "c"}
	s.do(t, catalog.SetTargets{Targets: []catalog.GroupTarget{{ID: 0, Nodes: all}, {ID: 1, Nodes: all}}})
	var members []catalog.Member
	var reports []memberReport
	for _, node := range all {
		members = append(members, catalog.Member{Node: node, Instance: "1", Voter: true})
		reports = append(reports, memberReport{Node: node, Instance: "1", Voter: true, CaughtUp: true})
	}
	for id := range uint32(2) {
		s.do(t, catalog.ReportGroup{ID: id, Term: 2, Leader: "a", Members: members})
	}
	for _, node := range all {
		r := report{Node: node, Instance: "1"}
		for id := range uint32(2) {
			g := groupReport{Group: id, Leader: "a", Term: 2, Applied: 7, Last: 7}
			if node == "a" {
				g.Leading, g.Members = true, append([]memberReport(nil), reports...)
			}
			r.Groups = append(r.Groups, g)
		}
		s.lastReports[node] = lastReport{report: r, receivedAt: noon}
	}
	return s
}

func (s *statusFixture) do(t *testing.T, cmd catalog.Command) {
	t.Helper()
	s.index++
	var r catalog.Result
	if s.st, r = s.st.Apply(s.index, cmd, noon); r.Err != nil {
		t.Fatal(r.Err)
	}
}

func (s *statusFixture) status() Status {
	return statusOf(s.st, s.lastReports, func(id uint32) (string, uint64) {
		g, _ := s.st.Group(id)
		return g.Leader, g.Term
	})
}

// summarize reports whether each broker is up, in sync and can stop, with the reasons.
func summarize(s Status) (lines []string) {
	for _, b := range s.Brokers {
		lines = append(lines, fmt.Sprintf("%s up=%v sync=%v stop=%v %+v %s", b.NodeID, b.Up, b.InSync, b.CanStop, b.Holds, strings.Join(b.Because, "; ")))
	}
	return lines
}

// The status shows which broker can be restarted next.
func TestStatusReportsWhichBrokersCanStop(t *testing.T) {
	const (
		one   = "{Replicas:1 Leads:0 Shards:0 Voter:true}"
		leads = "{Replicas:1 Leads:1 Shards:0 Voter:true}"
	)
	for _, tc := range []struct {
		name   string
		change func(t *testing.T, s *statusFixture)
		want   []string
	}{
		{"all is well", func(*testing.T, *statusFixture) {}, []string{
			"a up=true sync=true stop=true " + leads + " ",
			"b up=true sync=true stop=true " + one + " ",
			"c up=true sync=true stop=true " + one + " ",
		}},
		{"one is behind", func(_ *testing.T, s *statusFixture) {
			m := &s.lastReports["a"].report.Groups[1].Members[1]
			m.CaughtUp, m.Lag = false, 500
		}, []string{
			"a up=true sync=true stop=false " + leads + " stopping it would leave no majority in group 1",
			"b up=true sync=false stop=true " + one + " its replica of group 1 is behind by 500 entries",
			"c up=true sync=true stop=false " + one + " stopping it would leave no majority in group 1",
		}},
		{"one has restarted unnoticed by the leader", func(_ *testing.T, s *statusFixture) {
			s.lastReports["b"] = lastReport{report: report{Node: "b", Instance: "1", Groups: []groupReport{{Term: 2, Last: 7}}}, receivedAt: noon}
		}, []string{
			"a up=true sync=true stop=false " + leads + " stopping it would leave no majority in groups 0 1",
			"b up=true sync=false stop=true " + one + " replication has not resumed for its replicas of groups 0 1",
			"c up=true sync=true stop=false " + one + " stopping it would leave no majority in groups 0 1",
		}},
		{"one is away", func(_ *testing.T, s *statusFixture) {
			s.lastReports["c"] = lastReport{report: s.lastReports["c"].report, receivedAt: noon, failure: "connection refused"}
		}, []string{
			"a up=true sync=true stop=false " + leads + " stopping it would leave no majority in groups 0 1",
			"b up=true sync=true stop=false " + one + " stopping it would leave no majority in groups 0 1",
			"c up=false sync=false stop=true " + one + " it is unreachable",
		}},
		{"one is stuck", func(_ *testing.T, s *statusFixture) {
			s.lastReports["b"].report.Groups[1].Stuck = "no space left on device"
		}, []string{
			"a up=true sync=true stop=false " + leads + " stopping it would leave no majority in group 1",
			"b up=true sync=false stop=true " + one + " its replica of group 1: no space left on device",
			"c up=true sync=true stop=false " + one + " stopping it would leave no majority in group 1",
		}},
		{"all of its replicas are stuck for one reason", func(_ *testing.T, s *statusFixture) {
			for i := range s.lastReports["b"].report.Groups {
				s.lastReports["b"].report.Groups[i].Stuck = "no space left on device"
			}
		}, []string{
			"a up=true sync=true stop=false " + leads + " stopping it would leave no majority in groups 0 1",
			"b up=true sync=false stop=true " + one + " its replicas of groups 0 1: no space left on device",
			"c up=true sync=true stop=false " + one + " stopping it would leave no majority in groups 0 1",
		}},
		{"one was wiped and is nowhere yet", func(t *testing.T, s *statusFixture) {
			s.do(t, catalog.RegisterBroker{Broker: catalog.Broker{NodeID: "c", Instance: "2", Peer: "c:1"}, Replaces: "1"})
			s.lastReports["c"] = lastReport{report: report{Node: "c", Instance: "2"}, receivedAt: noon}
		}, []string{
			"a up=true sync=true stop=false " + leads + " stopping it would leave no majority in groups 0 1",
			"b up=true sync=true stop=false " + one + " stopping it would leave no majority in groups 0 1",
			"c up=true sync=false stop=true {Replicas:0 Leads:0 Shards:0 Voter:false} it is not yet a voter of groups 0 1",
		}},
		{"the leader is dead and has no successor", func(_ *testing.T, s *statusFixture) {
			s.lastReports["a"] = lastReport{report: s.lastReports["a"].report, receivedAt: noon, failure: "connection refused"}
			for _, node := range []string{"b", "c"} {
				s.lastReports[node].report.Groups[0].Leader, s.lastReports[node].report.Groups[1].Leader = "", ""
			}
		}, []string{
			"a up=false sync=false stop=false " + one + " it is unreachable; stopping it would leave no majority in groups 0 1",
			"b up=true sync=false stop=false " + one + " no known leader for groups 0 1; stopping it would leave no majority in groups 0 1",
			"c up=true sync=false stop=false " + one + " no known leader for groups 0 1; stopping it would leave no majority in groups 0 1",
		}},
		{"nobody leads", func(_ *testing.T, s *statusFixture) { s.lastReports["a"].report.Groups[1].Leading = false }, []string{
			"a up=true sync=false stop=false " + leads + " no known leader for group 1; stopping it would leave no majority in group 1",
			"b up=true sync=false stop=false " + one + " no known leader for group 1; stopping it would leave no majority in group 1",
			"c up=true sync=false stop=false " + one + " no known leader for group 1; stopping it would leave no majority in group 1",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newStatusFixture(t)
			tc.change(t, s)
			if diff := cmp.Diff(summarize(s.status()), tc.want); diff != "" {
				t.Errorf("(-got +want):\n%s", diff)
			}
		})
	}
}

func TestStatusShowsShards(t *testing.T) {
	s := newStatusFixture(t)
	name := catalog.Name{Tenant: "t", Namespace: "n", Stream: "s"}
	s.do(t, catalog.CreateStream{
		Spec: catalog.StreamSpec{Name: name, Shards: 2}, Incarnation: strings.Repeat("ab", 16), Places: []catalog.ShardPlace{{Owner: "b"}, {Owner: "c"}},
	})
	s.do(t, catalog.BeginMove{MoveShard: catalog.MoveShard{Name: name, Incarnation: strings.Repeat("ab", 16), Shard: 1, Epoch: 1, To: "a"}})
	w := s.lastReports["a"]
	w.report.Moves = []moveReport{{Stream: name.String(), Shard: 1, From: "c", Error: "no route"}}
	s.lastReports["a"] = w
	got := s.status()
	if diff := cmp.Diff(got.Moves, []MoveStatus{{Stream: name, Shard: 1, From: "c", To: "a", Problem: "no route"}}); diff != "" {
		t.Errorf("(-got +want):\n%s", diff)
	}
	if got.Brokers[1].Holds.Shards != 1 || got.Brokers[2].Holds.Shards != 1 || got.Brokers[0].Holds.Shards != 0 {
		t.Errorf("got %v", summarize(got))
	}
}

func TestMinorityIsDescribed(t *testing.T) {
	s := newStatusFixture(t)
	if got := describeMinority(s.st, "a", s.lastReports); !strings.Contains(got, "electing") {
		t.Errorf("got %q", got)
	}
	delete(s.lastReports, "b")
	s.lastReports["c"] = lastReport{failure: "refused"}
	const want = "the metadata group has no majority as seen from broker a: 1 of 3 voters are reachable and 2 are required, missing: b, c"
	if got := describeMinority(s.st, "a", s.lastReports); got != want {
		t.Errorf("got %q", got)
	}
	// The broker that reports under this node id was wiped, and has no vote.
	s.lastReports["c"] = lastReport{report: report{Node: "c", Instance: "2"}, receivedAt: noon}
	if got := describeMinority(s.st, "a", s.lastReports); got != want {
		t.Errorf("with another c: got %q", got)
	}
}

// A drain ends when the status shows an empty broker, so the catalog must then accept the broker's removal.
func TestDrainingBrokerIsEmptyOnlyIfItCanBeRemoved(t *testing.T) {
	staying := []catalog.Member{{Node: "a", Instance: "1", Voter: true}, {Node: "b", Instance: "1", Voter: true}}
	var steps []catalog.Command
	for id := range uint32(2) {
		steps = append(steps, catalog.SetTargets{Targets: []catalog.GroupTarget{{ID: id, Nodes: []string{"a", "b"}}}},
			catalog.ReportGroup{ID: id, Term: 2, Leader: "a", Members: staying})
	}
	for applied := range 1 << len(steps) {
		s := newStatusFixture(t)
		s.do(t, catalog.SetDraining{Node: "c", Draining: true})
		for id := range 2 { // the leader has already removed the replicas
			g := &s.lastReports["a"].report.Groups[id]
			g.Members = g.Members[:2]
		}
		for i, step := range steps {
			if applied&(1<<i) != 0 {
				s.do(t, step)
			}
		}
		holds := s.status().Brokers[2].Holds
		_, removal := s.st.Apply(s.index+1, catalog.RemoveBroker{Node: "c"}, noon)
		if got, want := holds == (Holdings{}), removal.Err == nil; got != want {
			t.Errorf("status after steps %04b: got %+v, want empty = %t, because the removal returns %v", applied, holds, want, removal.Err)
		}
	}
}

func TestDrainingBrokerHoldsAnIncomingShard(t *testing.T) {
	s := newStatusFixture(t)
	name, incarnation := catalog.Name{Tenant: "t", Namespace: "n", Stream: "s"}, strings.Repeat("ab", 16)
	s.do(t, catalog.CreateStream{Spec: catalog.StreamSpec{Name: name, Shards: 1}, Incarnation: incarnation, Places: []catalog.ShardPlace{{Owner: "b"}}})
	s.do(t, catalog.BeginMove{MoveShard: catalog.MoveShard{Name: name, Incarnation: incarnation, Epoch: 1, To: "c"}})
	s.do(t, catalog.SetDraining{Node: "c", Draining: true})
	if got := s.status().Brokers[2].Holds.Shards; got != 1 {
		t.Errorf("shards of the move's draining destination: got %d, want 1", got)
	}
}
