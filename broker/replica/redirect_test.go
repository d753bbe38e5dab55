package replica

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/quorum"
)

// Subscribers must not wait for their redirect at a replica that receives no records.
func TestOnlyAWorkingFollowerKeepsSubscribers(t *testing.T) {
	stuck := errors.New("disk full")
	for name, change := range map[string]func(*quorum.State, *Status){
		"healthy":      func(*quorum.State, *Status) {},
		"no leader":    func(st *quorum.State, _ *Status) { st.LeaderKnown = false },
		"removed":      func(st *quorum.State, _ *Status) { st.Voter = false },
		"cut off":      func(st *quorum.State, _ *Status) { st.LastContact = st.LastContact.Add(-time.Hour) },
		"far behind":   func(st *quorum.State, _ *Status) { st.Restoring = true },
		"diverged":     func(st *quorum.State, _ *Status) { st.Unverified = true },
		"log is stuck": func(st *quorum.State, _ *Status) { st.Stuck = stuck },
		"cannot apply": func(_ *quorum.State, own *Status) { own.Stuck = stuck },
		"corrupt":      func(_ *quorum.State, own *Status) { own.Repairing = 1 },
	} {
		st, own := quorum.State{LeaderKnown: true, Voter: true, LastContact: time.Now()}, Status{}
		change(&st, &own)
		if got := isFollowing(&st, own, time.Hour); got != (name == "healthy") {
			t.Errorf("%s: following is %t", name, got)
		}
	}
}
