package featuretable

import (
	"errors"
	"strconv"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// messageIDs repeats a publish from before the change. The other rows notice a record that is stored twice.
func messageIDs(v *view) []cell {
	key := keyFor(0, initialShards+1) // on shard 0 with any number of shards that a column sets
	for i := 0; shardOf(key, initialShards) != 0 || shardOf(key, initialShards+1) != 0; i++ {
		key = "stays-" + strconv.Itoa(i)
	}
	original := record{Payload: v.unique(0), key: key}
	publish := func() client.Receipt {
		receipt, err := v.client.Publish(v.ctx(), v.stream, client.Message{Key: []byte(key), Payload: []byte(original.Payload), ID: original.Payload})
		testkit.Must(v, err)
		return receipt
	}
	stores := func() {
		original.sent = pause()
		receipt := publish()
		if receipt.Duplicate {
			v.Fatalf("a new ID is a duplicate of offset %d", receipt.Offset)
		}
		original.Offset = receipt.Offset
		v.published(v.dataSet, 0, original)
	}
	stores()
	remembers := func() {
		if receipt := publish(); !receipt.Duplicate || receipt.Offset != original.Offset {
			v.Errorf("got %+v, want a duplicate of offset %d", receipt, original.Offset)
		}
	}
	storesAgain := sync.OnceFunc(stores)
	return []cell{
		on(remembers, trim, ageLimit, sizeLimit, addShards, restore, trimInGap, failover, drain),
		on(func() { storesAgain(); remembers() }, recreate, recreateMore, recreateFewer),
	}
}

// commitConditions commits with the current version of a key, after conditions that no longer hold were rejected.
func commitConditions(v *view) []cell {
	key := keys[1]
	commit := func(condition client.StateCondition, text string) (uint64, error) {
		return v.client.Commit(v.ctx(), v.ledger, client.Commit{
			EntityKey: []byte(key), Event: []byte(text), Conditions: []client.StateCondition{condition},
			Changes: []client.StateChange{{Key: key, Value: []byte(text)}},
		})
	}
	before := v.state[key].Version
	return everywhere(func() {
		current, exists := v.state[key]
		stale := []client.StateCondition{{Key: key, Version: current.Version + 1}}
		if exists {
			stale = append(stale, client.StateCondition{Key: key, Absent: true})
		}
		if !exists || current.Version != before {
			stale = append(stale, client.StateCondition{Key: key, Version: before})
		}
		for _, condition := range stale {
			_, err := commit(condition, "rejected")
			if e, ok := errors.AsType[*client.StateConflictError](err); !ok || e.Exists != exists || e.Version != current.Version {
				v.Errorf("condition %+v: got %v, want a conflict with %v", condition, err, current)
			}
		}
		text := v.unique(0)
		version, err := commit(client.StateCondition{Key: key, Version: current.Version, Absent: !exists}, text)
		testkit.Must(v, err)
		v.assigned(v.dataSet, "ledger", shardOf(key, v.ledgerShards), version)
		v.state[key] = value{text, version}
	})
}

// counterTTLs has one counter that outlives the change, and one that expires during or soon after it.
func counterTTLs(v *view) []cell {
	cache, added := v.client.Cache(namespace, v.cache), map[string]client.CounterEntry{}
	long, short := "long-"+v.name, "short-"+v.name
	for name, ttl := range map[string]time.Duration{long: time.Hour, short: time.Second} {
		e, err := cache.AddWithTTL(v.ctx(), name, 7, ttl)
		testkit.Must(v, err)
		added[name] = e
	}
	absent := func(name string) {
		if n, found, err := cache.Counter(v.ctx(), name); err != nil || found {
			v.Errorf("counter %s: got %d, %t, %v; want none", name, n, found, err)
		}
	}
	keepsDeadlines := func() {
		time.Sleep(time.Until(added[short].ExpiresAt) + time.Millisecond)
		absent(short)
		e, err := cache.AddWithTTL(v.ctx(), long, 0, time.Minute)
		if want := added[long]; err != nil || e.Value != want.Value || e.ExpiresAt.IsZero() || !e.ExpiresAt.Equal(want.ExpiresAt) {
			v.Errorf("got %+v, %v; want %+v", e, err, want)
		}
	}
	return []cell{
		on(keepsDeadlines, sizeLimit, restore, trimInGap, failover, drain),
		on(func() { absent(long) }, recreate, recreateMore, recreateFewer),
		notForCaches,
	}
}
