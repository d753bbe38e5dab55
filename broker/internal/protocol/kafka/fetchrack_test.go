package kafka

import "testing"

func TestOnlyAFollowerNamesANonLeader(t *testing.T) {
	var v clusterView
	v.Nodes, v.others = map[string]Node{"up": {Addr: "up:1"}, "down": {Addr: "down:1"}}, map[string]string{"up": "up:1"}
	up := brokerID("up:1")
	for leader, want := range map[string][2]int32{"up": {up, up}, "down": {up, -1}, "": {up, -1}} {
		if got := [2]int32{v.fallback(leader, true), v.fallback(leader, false)}; got != want {
			t.Errorf("fallback for leader %q, as a follower and otherwise: got %d, want %d", leader, got, want)
		}
	}
}

func TestRackIsIgnoredDuringTurns(t *testing.T) {
	f := fetch{c: &conn{srv: &Server{cfg: Config{FollowerFetching: true}}}, rack: "a"}
	rs := &f.c.readers
	rs.endTurn()
	for i, want := range []string{"", "a"} {
		rs.beginFetch()
		rs.limited = false // as in fetch.open
		if got := f.zone(); got != want {
			t.Errorf("zone in fetch %d after the last turn: got %q, want %q", i+1, got, want)
		}
	}
}
