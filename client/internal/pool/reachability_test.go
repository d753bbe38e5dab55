package pool

import (
	"testing"
	"time"
)

func TestReachability(t *testing.T) {
	var r reachability
	now := time.Unix(1000, 0)
	check := func(what string, unreachable, bootstrapOnly bool) {
		t.Helper()
		if u, b := r.unreachable("leader", now), r.bootstrapOnly(); u != unreachable || b != bootstrapOnly {
			t.Errorf("%s: unreachable %v, bootstrapOnly %v", what, u, b)
		}
	}
	r.failed("leader", true, nil, now)
	check("no proxy support", false, false)
	r.connected("bootstrap", false, true)
	check("never connected", true, true)
	now = now.Add(failureAge)
	check("old failure", false, true)
	r.connected("leader", true, true)
	r.failed("leader", true, nil, now)
	check("brief outage", false, false)
	now = now.Add(outageGrace)
	r.failed("leader", true, nil, now)
	check("long outage", true, false)
	r.connected("leader", true, true)
	check("recovered", false, false)
}
