package featuretable

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// wantNoGroup verifies that a recreated stream has nothing of a group.
func (v *view) wantNoGroup(group *client.Group) {
	v.eachShard(func(shard uint32, _ []record) {
		if info, err := group.Describe(v.ctx(), shard); err != nil || info.Exists || info.DeadLetters > 0 || info.Settings.Ordered {
			v.Errorf("shard %d of the new stream: %+v, %v", shard, info, err)
		}
	})
}

// storedDeadLetters starts with a record that has used up the attempts of its group's policy. Several changes remove
// that record from the stream.
func storedDeadLetters(v *view) []cell {
	group, failed := v.client.Group(v.stream, "policy-"+v.name), v.shards[0][0]
	policy := client.GroupPolicy{MaxAttempts: 1, Backoff: 2 * time.Second, MaxBackoff: 3 * time.Second, Visibility: time.Hour}
	_, _, err := group.CreateWith(v.ctx(), client.GroupConfig{Policy: policy})
	testkit.Must(v, err)
	failsNext := func() {
		d, err := group.Poll(v.ctx(), 0, client.PollOptions{})
		if len(d) != 1 || d[0].Offset != failed.Offset || string(d[0].Payload) != failed.Payload || d[0].Attempts != 1 {
			v.Fatalf("polled %+v, %v; want the first attempt of %v", d, err, failed)
		}
		testkit.Must(v, group.Nack(v.ctx(), d[0], 0))
	}
	failsNext()
	keeps := func() {
		v.eachShard(func(shard uint32, _ []record) {
			if info, err := group.Describe(v.ctx(), shard); err != nil || info.Settings.Policy != policy {
				v.Errorf("shard %d: %+v, %v; want the policy %+v", shard, info, err, policy)
			}
		})
		var got []record
		for l, err := range group.ReadDeadLetters(v.ctx(), 0, client.DeadLetterOptions{}) {
			if err != nil || !l.Stored || l.Attempts != 1 || l.Reason == "" {
				v.Fatalf("dead letter %+v, %v", l, err)
			}
			got = append(got, record{Offset: l.Offset, Payload: string(l.Payload)})
		}
		v.wantRecords(0, got, []record{failed})
		testkit.Must(v, group.Redrive(v.ctx(), 0, failed.Offset))
		failsNext()
	}
	return []cell{
		on(keeps, trim, ageLimit, sizeLimit, addShards, restore, trimInGap, failover, drain),
		on(func() { v.wantNoGroup(group) }, recreate, recreateMore, recreateFewer),
	}
}

// orderedGroups starts with an unacknowledged record of each key, for which the key's other records wait.
func orderedGroups(v *view) []cell {
	group, finished := v.client.Group(v.stream, "ordered-"+v.name), map[uint32][]uint64{}
	_, _, err := group.CreateWith(v.ctx(), client.GroupConfig{Ordered: true, Policy: client.GroupPolicy{Visibility: orderedVisibility}})
	testkit.Must(v, err)
	pending := func(shard uint32) []record {
		return selectRecords(v.shards[shard], func(r record) bool { return !slices.Contains(finished[shard], r.Offset) })
	}
	// poll must return the oldest unfinished record of each key, and every record without a key.
	poll := func(shard uint32) []client.Delivery {
		deliveries, err := group.Poll(v.ctx(), shard, client.PollOptions{MaxRecords: 100})
		testkit.Must(v, err)
		var got []record
		for _, d := range deliveries {
			got = append(got, record{Offset: d.Offset, Payload: string(d.Payload)})
		}
		slices.SortFunc(got, func(a, b record) int { return cmp.Compare(a.Offset, b.Offset) })
		busy := map[string]bool{}
		v.wantRecords(shard, got, selectRecords(pending(shard), func(r record) bool {
			first := r.key == "" || !busy[r.key]
			busy[r.key] = true
			return first
		}))
		return deliveries
	}
	v.eachShard(func(shard uint32, _ []record) { poll(shard) })
	expiry := time.Now().Add(orderedVisibility + 2*time.Second) // includes the backoff
	continues := func() {
		time.Sleep(time.Until(expiry))
		v.eachShard(func(shard uint32, _ []record) {
			for deliveries := poll(shard); len(deliveries) > 0; deliveries = poll(shard) {
				for _, d := range deliveries {
					finished[shard] = append(finished[shard], d.Offset)
					testkit.Must(v, group.Ack(v.ctx(), d))
				}
			}
		})
	}
	// Keys that have moved wait until publishers have had 10 s to adopt the shard count, and the shards are drained.
	handsOver := sync.OnceFunc(func() {
		time.Sleep(11 * time.Second)
		continues()
		time.Sleep(time.Second)
		continues()
	})
	return []cell{
		on(func() { continues(); handsOver() }, addShards),
		on(continues, trim, ageLimit, sizeLimit, restore, trimInGap, failover, drain),
		on(func() { v.wantNoGroup(group) }, recreate, recreateMore, recreateFewer),
	}
}

const orderedVisibility = 500 * time.Millisecond
