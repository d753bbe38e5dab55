package pool

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestAddrBook(t *testing.T) {
	b := newAddressBook([]string{"a:1", "b:1", "a:1"})
	b.learn("c:1")
	b.learn("a:1")
	b.learn("not an address")
	b.demote("a:1")
	if diff := cmp.Diff([]string{"b:1", "c:1", "a:1"}, b.addrs()); diff != "" {
		t.Errorf("after a loss (-want +got):\n%s", diff)
	}
	if got := []bool{b.isLearned("a:1"), b.isLearned("c:1"), b.isLearned("x:1")}; !cmp.Equal(got, []bool{false, true, true}) {
		t.Errorf("learned: got %v", got)
	}
	for i := range 2 * maxLearned {
		b.learn(fmt.Sprintf("h%d:1", i))
	}
	if n := len(b.addrs()); n != 2+maxLearned {
		t.Errorf("the book holds %d addresses, want %d", n, 2+maxLearned)
	}
	if b.find("a:1") < 0 || b.find("b:1") < 0 {
		t.Error("a configured address was dropped")
	}
}

func TestReachability(t *testing.T) {
	var r reachability
	now := time.Unix(1000, 0)
	check := func(what string, unreachable, bootstrapOnly bool) {
		t.Helper()
		if u, b := r.isUnreachable("leader", now), r.bootstrapOnly(); u != unreachable || b != bootstrapOnly {
			t.Errorf("%s: unreachable %v, bootstrapOnly %v", what, u, b)
		}
	}
	r.recordFailure("leader", true, nil, now)
	check("no proxy support", false, false)
	r.recordSuccess("bootstrap", false, true)
	check("never connected", true, true)
	now = now.Add(failureTTL)
	check("old failure", false, true)
	r.recordSuccess("leader", true, true)
	r.recordFailure("leader", true, nil, now)
	check("brief outage", false, false)
	now = now.Add(outageGrace)
	r.recordFailure("leader", true, nil, now)
	check("long outage", true, false)
	r.recordSuccess("leader", true, true)
	check("recovered", false, false)
}
