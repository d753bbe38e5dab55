package fleettest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

var metrics = types.NamespacedName{Namespace: "team", Name: "metrics"}

// started returns a converged cluster of n brokers.
func started(t *testing.T, n int) *Sim {
	t.Helper()
	s := NewWorld().Sim(metrics)
	s.SetSpeed(0)
	for i := range n {
		s.Start(fmt.Sprintf("metrics-%d", i))
	}
	settle(t, s, n)
	return s
}

// settle steps until the cluster is in sync and has n members.
func settle(t *testing.T, s *Sim, n int) {
	t.Helper()
	for range 500 {
		before := s.Peek()
		s.Step()
		if st := s.Peek(); cmp.Equal(before, st) && inSync(st, n) {
			return
		}
	}
	t.Fatalf("not in sync after 500 steps: %+v", s.Peek())
}

func inSync(st admin.ClusterStatus, n int) bool {
	if st.Problem != "" || len(st.Brokers) != n {
		return false
	}
	for i := range st.Brokers {
		if !st.Brokers[i].InSync {
			return false
		}
	}
	return true
}

func brokerOf(t *testing.T, s *Sim, node string) admin.ClusterBroker {
	t.Helper()
	for _, b := range s.Peek().Brokers {
		if b.Node == node {
			return b
		}
	}
	t.Fatalf("there is no broker %s", node)
	return admin.ClusterBroker{}
}

func TestClusterBootstrapsAndSurvivesRollout(t *testing.T) {
	s := started(t, 3)
	id := s.ID()
	for i := range 3 {
		node := fmt.Sprintf("metrics-%d", i)
		if b := brokerOf(t, s, node); !b.CanStop || b.Replicas != 9 || !b.Voter {
			t.Fatalf("%s: got %+v", node, b)
		}
		s.Stop(node)
		other := fmt.Sprintf("metrics-%d", (i+1)%3)
		if brokerOf(t, s, other).CanStop {
			t.Errorf("%s could stop too while %s is away", other, node)
		}
		if st := s.Peek(); st.Problem != "" || st.Leader == node {
			t.Errorf("without %s: leader %q, problem %q", node, st.Leader, st.Problem)
		}
		s.Start(node)
		settle(t, s, 3)
	}
	if s.ID() != id {
		t.Errorf("got cluster %s, was %s", s.ID(), id)
	}
}

func TestDrainTakesStepsAndRemoveWaitsForIt(t *testing.T) {
	s := started(t, 5)
	s.SetSpeed(1)
	if err := s.DrainBroker(t.Context(), "metrics-4", "r"); err != nil {
		t.Fatal(err)
	}
	if err := s.RemoveBroker(t.Context(), "metrics-4", false, "r"); !errors.Is(err, &admin.Error{Code: admin.CodeRefused}) {
		t.Fatalf("got %v", err)
	}
	steps := 0
	for b := brokerOf(t, s, "metrics-4"); b.Holds(); b = brokerOf(t, s, "metrics-4") {
		s.Step()
		if steps++; steps > 500 {
			t.Fatalf("it still holds %+v", b)
		}
	}
	if steps < 5 {
		t.Errorf("the drain took %d steps only", steps)
	}
	if err := s.RemoveBroker(t.Context(), "metrics-4", false, "r"); err != nil {
		t.Fatal(err)
	}
	s.SetSpeed(64)
	settle(t, s, 4)
	// A removed broker that returns joins as a new member and receives replicas.
	s.Start("metrics-4")
	settle(t, s, 5)
	if b := brokerOf(t, s, "metrics-4"); b.Replicas == 0 || b.Draining {
		t.Errorf("got %+v", b)
	}
}

func TestDrainWithoutTargetIsStuck(t *testing.T) {
	s := started(t, 3)
	if err := s.DrainBroker(t.Context(), "metrics-2", "r"); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		s.Step()
	}
	if b := brokerOf(t, s, "metrics-2"); !b.Holds() {
		t.Errorf("it gave up replicas that nobody else has: %+v", b)
	}
	if err := s.UndrainBroker(t.Context(), "metrics-2", "r"); err != nil {
		t.Fatal(err)
	}
	settle(t, s, 3)
}

// Quorum loss must be reported and never resolved by bootstrapping a new cluster.
func TestQuorumLossIsReportedAndKeepsState(t *testing.T) {
	s := started(t, 3)
	id := s.ID()
	s.Stop("metrics-0")
	s.Stop("metrics-1")
	st, err := s.ClusterStatus(t.Context())
	if err != nil || st.Problem == "" {
		t.Fatalf("got %+v, %v", st, err)
	}
	if err := s.DrainBroker(t.Context(), "metrics-2", "r"); !errors.Is(err, &admin.Error{Code: admin.CodeNoLeader}) {
		t.Errorf("got %v", err)
	}
	// Brokers that return without their data no longer count as voters.
	s.Wipe("metrics-0")
	s.Wipe("metrics-1")
	s.Start("metrics-0")
	s.Start("metrics-1")
	s.Step()
	if st := s.Peek(); st.Problem == "" {
		t.Errorf("a cluster formed itself anew: %+v", st)
	}
	if s.ID() != id {
		t.Errorf("got cluster %q", s.ID())
	}
}

func TestLostClusterBootstrapsOnlyIfAllowed(t *testing.T) {
	s := started(t, 1)
	old := s.ID()
	s.Stop("metrics-0")
	s.Wipe("metrics-0")
	s.SetFounding(false)
	s.Start("metrics-0")
	if _, err := s.ClusterStatus(t.Context()); s.ID() != "" || !fleet.IsUnreachable(err) {
		t.Errorf("got %q, %v", s.ID(), err)
	}
	s.SetFounding(true)
	s.Start("metrics-0")
	if s.ID() == "" || s.ID() == old {
		t.Errorf("got %q", s.ID())
	}
}

func TestInjectedFaults(t *testing.T) {
	s := started(t, 3)
	s.SetInSync("metrics-1", false)
	s.Step()
	if b := brokerOf(t, s, "metrics-1"); b.InSync || len(b.Because) == 0 || brokerOf(t, s, "metrics-0").CanStop {
		t.Errorf("got %+v", b)
	}
	s.SetInSync("metrics-1", true)
	settle(t, s, 3)
	s.SetLeaderless(3, true)
	if st := s.Peek(); st.Groups[3].Leader != "" || st.Problem != "" {
		t.Errorf("got %+v", st.Groups[3])
	}
	s.SetLeaderless(3, false)
	want := errors.New("today not")
	s.Refuse("BalanceLeaders", want)
	if err := s.BalanceLeaders(t.Context(), "r"); !errors.Is(err, want) {
		t.Errorf("got %v", err)
	}
	s.Refuse("BalanceLeaders", nil)
	s.SetUnreachable(true)
	if err := s.BalanceLeaders(t.Context(), "r"); !fleet.IsUnreachable(err) {
		t.Errorf("got %v", err)
	}
	s.SetUnreachable(false)
	s.ResetCounts()
	_, _ = s.ClusterStatus(t.Context())
	if err := s.BalanceLeaders(t.Context(), "r"); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(Counts{Reads: 1, Writes: 1, Calls: map[string]int{"ClusterStatus": 1, "BalanceLeaders": 1}}, s.Counts()); diff != "" {
		t.Errorf("counts (-want +got)\n%s", diff)
	}
}

func TestLeadershipTransfer(t *testing.T) {
	s := started(t, 3)
	g := s.Peek().Groups[2]
	to := g.Target[1]
	if err := s.TransferLeader(t.Context(), 2, to, "r"); err != nil {
		t.Fatal(err)
	}
	if got := s.Peek().Groups[2].Leader; got != to {
		t.Errorf("got %s, want %s", got, to)
	}
	if err := s.BalanceLeaders(t.Context(), "r"); err != nil {
		t.Fatal(err)
	}
	leads := map[string]int{}
	for _, g := range s.Peek().Groups {
		leads[g.Leader]++
	}
	if diff := cmp.Diff(map[string]int{"metrics-0": 3, "metrics-1": 3, "metrics-2": 3}, leads); diff != "" {
		t.Errorf("leaders (-want +got)\n%s", diff)
	}
	if err := s.TransferLeader(t.Context(), 2, "nobody", "r"); err == nil {
		t.Error("nobody leads a group")
	}
}
