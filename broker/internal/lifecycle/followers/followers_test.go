package followers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/catalog"
)

func TestRank(t *testing.T) {
	followers := []catalog.Broker{{NodeID: "1", Zone: "a"}, {NodeID: "2", Zone: "b"}, {NodeID: "3", Zone: "b"}, {NodeID: "4", Zone: "c", Draining: true}, {NodeID: "5"}}
	for r, want := range map[subscriber]string{{"", 0}: "", {"a", 0}: "", {"b", 0}: "23", {"b", 7}: "32", {"c", 0}: "", {"d", 0}: ""} {
		var got []byte
		for _, b := range rank(r, catalog.Broker{Zone: "a"}, followers) {
			got = append(got, b.NodeID...)
		}
		if string(got) != want {
			t.Errorf("rank for %+v: got %q, want %q", r, got, want)
		}
	}
}

func TestIsCurrent(t *testing.T) {
	members := []catalog.Member{{Node: "self", Voter: true}, {Node: "a", Voter: true}, {Node: "b", Voter: true}, {Node: "learner"}}
	old, recent := time.Now().Add(-maxLag), time.Now().Add(time.Hour)
	for name, c := range map[string]struct {
		others []sample
		want   bool
	}{
		"isolated":               {nil, false},
		"reaches only a learner": {[]sample{{"learner", 5, old}}, false},
		"one voter is down":      {[]sample{{"a", 5, old}}, true},
		"slightly behind":        {[]sample{{"a", 5, old}, {"a", 9, recent}, {"b", 9, recent}}, true},
		"behind":                 {[]sample{{"a", 6, old}, {"b", 6, old}}, false},
		"behind with a majority": {[]sample{{"a", 5, old}, {"b", 6, old}}, false},
	} {
		if got := isCurrent(5, members, append(c.others, sample{"self", 5, old})); got != c.want {
			t.Errorf("isCurrent, %s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestLaggingFollowerDelaysOneSelection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var healthy bool
		c := newChecker(func(ctx context.Context, _ replicaID) bool {
			if !healthy {
				<-ctx.Done()
			}
			return healthy
		})
		for pass, want := range []struct{ timeouts, readable int }{{1, 0}, {0, 0}, {0, 0}, {0, 8}} {
			healthy = pass >= 2
			began, readable := time.Now(), 0
			for group := range uint32(8) {
				if c.canServe(t.Context(), replicaID{group, "a"}) {
					readable++
				}
			}
			if got := int(time.Since(began) / callTimeout); got != want.timeouts || readable != want.readable {
				t.Errorf("pass %d over 8 groups: got %d timeouts and %d readable, want %+v", pass, got, readable, want)
			}
			for len(c.background) > 0 {
				c.check(t.Context(), <-c.background)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestCheckerForgetsRemovedBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChecker(func(_ context.Context, id replicaID) bool { return id.node != "removed" })
		c.canServe(t.Context(), replicaID{1, "removed"})
		time.Sleep(2 * retention)
		c.canServe(t.Context(), replicaID{1, "a"})
		_, hasVerdict := c.verdicts.Load(replicaID{1, "removed"})
		if _, hasFailure := c.failedAt.Load("removed"); hasVerdict || hasFailure {
			t.Errorf("entries of a removed broker: got verdict %t and failure %t, want neither", hasVerdict, hasFailure)
		}
	})
}
