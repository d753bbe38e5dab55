package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
)

// balanceFixture is a set of groups with leaders, and a clock.
type balanceFixture struct {
	now     time.Time
	groups  []catalog.Group
	leaders map[uint32]string
	unfit   map[string]bool
	b       *balancer
}

func newBalanceFixture(targets ...string) *balanceFixture {
	s := &balanceFixture{
		now: time.Unix(1000, 0), leaders: make(map[uint32]string), unfit: make(map[string]bool), b: newBalancer(10 * time.Second),
	}
	for i, target := range targets {
		s.groups = append(s.groups, catalog.Group{ID: uint32(i + 1), Target: strings.Fields(target)})
		s.leaders[uint32(i+1)] = "a"
	}
	return s
}

func (s *balanceFixture) next() (leaderTransfer, bool, bool) {
	return s.b.nextTransfer(s.now, s.groups, func(g uint32) string { return s.leaders[g] }, func(_ uint32, node string) bool { return !s.unfit[node] })
}

// after advances the clock in steps and returns the transfers and their times.
func (s *balanceFixture) after(d time.Duration) (moved []leaderTransfer, at []time.Duration) {
	for past := time.Duration(0); past < d; past += time.Second {
		if h, ok, _ := s.next(); ok {
			moved, at = append(moved, h), append(at, past)
			s.leaders[h.group] = h.to
		}
		s.now = s.now.Add(time.Second)
	}
	return moved, at
}

func TestBalanceIsRateLimited(t *testing.T) {
	s := newBalanceFixture("a b c", "b c a", "c a b", "b a c")
	if _, ok, pending := s.next(); ok || !pending {
		t.Fatalf("a leader is left alone at first: got %v, %v", ok, pending)
	}
	moved, at := s.after(time.Minute)
	if len(moved) != 3 || moved[0] != (leaderTransfer{2, "a", "b"}) || at[0] < 10*time.Second {
		t.Fatalf("got %v at %v", moved, at)
	}
	for i := range at[1:] {
		if at[i+1]-at[i] < 2*time.Second {
			t.Errorf("two at the same time: %v", at)
		}
	}
	if _, ok, pending := s.next(); ok || pending {
		t.Errorf("got %v, %v when all is well", ok, pending)
	}
}

func TestBalanceChoosesEligibleBroker(t *testing.T) {
	s := newBalanceFixture("b c a")
	s.unfit["b"] = true
	if moved, _ := s.after(30 * time.Second); len(moved) != 1 || moved[0].to != "c" {
		t.Errorf("got %v", moved)
	}
	s.unfit["c"] = true // no eligible broker is preferred to the current leader
	s.leaders[1] = "a"
	if moved, _ := s.after(30 * time.Second); len(moved) != 0 {
		t.Errorf("got %v", moved)
	}
	s.leaders[1] = ""
	s.unfit = map[string]bool{}
	if moved, _ := s.after(30 * time.Second); len(moved) != 0 {
		t.Errorf("a group without a leader: got %v", moved)
	}
}

// A group that needs repeated transfers is backed off, except when a rebalance is requested.
func TestBalanceBacksOff(t *testing.T) {
	s := newBalanceFixture("b a")
	var tries []time.Duration
	for past := time.Duration(0); past < time.Hour; past += time.Second {
		if _, ok, _ := s.next(); ok {
			tries = append(tries, past)
		}
		s.now = s.now.Add(time.Second)
	}
	if n := len(tries); n < 5 || n > 15 {
		t.Fatalf("got %d tries in an hour: %v", n, tries)
	}
	if last := tries[len(tries)-1] - tries[len(tries)-2]; last < 5*time.Minute {
		t.Errorf("the last ones are %v apart", last)
	}
	s.b.expedite()
	if _, ok, _ := s.next(); !ok {
		t.Error("nothing happens when it is asked for")
	}
	s.leaders[1] = "b"
	s.after(time.Second)
	s.now = s.now.Add(2 * maxBalanceBackoff)
	s.b.resetStableBackoffs(s.now, s.groups)
	if s.b.groups[1].attempts != 0 {
		t.Error("what was tried is not forgotten when all was well for long")
	}
}

// The brokers restart one after another, as in a rolling update. Two minutes after the last restart, the
// leaders are evenly spread without a rebalance request.
func TestBalanceAfterRollingRestart(t *testing.T) {
	nodes := []string{"a", "b", "c", "d", "e"}
	for _, n := range []int{3, 5} {
		for _, away := range []time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute} {
			var targets []string
			for g := range 8 {
				var target []string
				for k := range 3 {
					target = append(target, nodes[(g+k)%n])
				}
				targets = append(targets, strings.Join(target, " "))
			}
			s := newBalanceFixture(targets...)
			for _, g := range s.groups {
				s.leaders[g.ID] = g.Target[0]
			}
			for range 3 { // consecutive updates
				for _, node := range nodes[:n] {
					s.unfit[node] = true
					for i, g := range s.groups {
						if s.leaders[g.ID] == node {
							others := slices.DeleteFunc(slices.Clone(g.Target), func(n string) bool { return n == node })
							s.leaders[g.ID] = others[i%2]
						}
					}
					s.after(away)
					delete(s.unfit, node)
				}
			}
			s.after(2 * time.Minute)
			led := map[string]int{}
			for _, g := range s.groups {
				led[s.leaders[g.ID]]++
				if s.leaders[g.ID] != g.Target[0] {
					t.Errorf("%d brokers, each away for %v: group %d is led by %s, and should be by %s", n, away, g.ID, s.leaders[g.ID], g.Target[0])
				}
			}
			for _, x := range nodes[:n] {
				for _, y := range nodes[:n] {
					if led[x] > led[y]+1 {
						t.Errorf("%d brokers, each away for %v: leaders %v", n, away, led)
					}
				}
			}
		}
	}
}
