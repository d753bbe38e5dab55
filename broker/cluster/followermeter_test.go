package cluster

import (
	"encoding/json"
	"testing"
	"time"
)

func TestFollowerReadsBelongToTheBrokerAndNotTheGroup(t *testing.T) {
	const golden = `{"measured":true,"total":{"out":5000},"unlisted":{"out":5000},"follower_out":{"2":5000}}`
	for _, leads := range []bool{false, true} {
		m, now := newLoadMeter(time.Second), time.Now()
		m.add(now, &Measurement{Shards: []ShardSample{{Group: 2, Serving: leads, FollowerDelivered: 1000}}})
		r := m.add(now.Add(time.Second), &Measurement{Shards: []ShardSample{{Group: 2, Serving: leads, FollowerDelivered: 6000}}})
		if got, err := json.Marshal(r); err != nil || string(got) != golden {
			t.Errorf("load report, leading = %t: got %s and error %v, want %s", leads, got, err, golden)
		}
	}
}
