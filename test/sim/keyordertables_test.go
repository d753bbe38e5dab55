package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/keymodel"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/wstest"
)

// settleLimit is how long tables may need after the last write or fault.
const settleLimit = time.Minute

// openTables opens tables at the brokers or the relay, each after a random delay of up to maxDelay.
func (k *keyOrder) openTables(count int, maxDelay time.Duration) {
	for range count {
		servers := k.servers[:len(k.brokers)]
		if relays := k.servers[len(k.brokers):]; len(relays) > 0 && k.oneIn(2) {
			servers = relays
		}
		k.openTable(servers, time.Duration(k.rand.Int64N(int64(maxDelay)+1)))
	}
}

func (k *keyOrder) openTable(servers []*server, delay time.Duration) *liveTable {
	t := &liveTable{
		sse: k.oneIn(2), interval: pick(k.run, 0, 0, 50*time.Millisecond, time.Second), pace: pick(k.run, 0, 0, 60*time.Millisecond),
	}
	switch k.rand.IntN(6) {
	case 0:
		t.Keys = []string{pick(k.run, k.keys...)}
	case 1:
		t.Keys = k.keys[k.rand.IntN(3):][:2+k.rand.IntN(2)]
	case 2:
		t.Prefixes = []string{pick(k.run, "a/", "b")}
	}
	return k.startTable(t, servers, delay)
}

func (k *keyOrder) startTable(t *liveTable, servers []*server, delay time.Duration) *liveTable {
	t.name = fmt.Sprint("table-", len(k.tables)+1)
	t.tableEnv, t.Host, t.rand, t.config = &k.shared, k.c.Net.Host(t.name), k.fork(), k.c.ClientConfig()
	t.servers.Store(&servers)
	k.logf("open %v at %s after %v", t, servers[0].Name, delay)
	k.tables = append(k.tables, t)
	k.shared.tasks.Go(func() { t.run(k.shared.tasks.ctx, delay) })
	return t
}

// disturbTables runs some writes and then an event. Meanwhile values are read, new tables open, and others are offline or
// reconnect.
func (k *keyOrder) disturbTables(offlineShare float64, event func()) {
	var offline []*liveTable
	for _, t := range k.tables {
		if k.rand.Float64() < offlineShare {
			k.logf("take %s offline", t.name)
			t.offline.Store(true)
			k.disconnect(t)
			offline = append(offline, t)
		}
	}
	k.openTables(1+k.rand.IntN(2), pick(k.run, 100*time.Millisecond, 400*time.Millisecond, 2*time.Second))
	first := len(k.model.writes)
	defer k.readValues()()
	k.writeSome(k.writers)
	if t := pick(k.run, k.tables...); k.oneIn(2) {
		k.logf("disconnect %s", t.name)
		k.disconnect(t)
	}
	event()
	for _, t := range offline {
		if k.missedDeletion(t, k.model.writes[first:]) {
			k.shared.note(sawExpiredTombstone)
		}
		t.offline.Store(false)
	}
}

func (k *keyOrder) disconnect(t *liveTable) {
	for _, n := range k.c.Nodes() {
		k.c.Net.Reset(t.name, n.Name)
	}
}

// missedDeletion reports whether a table has a key whose last write is one of the given tombstones, and has expired.
func (k *keyOrder) missedDeletion(t *liveTable, writes []*keyWrite) bool {
	values, _ := t.contents()
	return k.model.purges && slices.ContainsFunc(writes, func(w *keyWrite) bool {
		if w.value != "" || values[w.key] == "" || len(writesOf(w.key, k.model.writes[w.number:])) > 1 {
			return false
		}
		shard := admin.ShardRef{Name: k.spec.Name, Shard: w.shard, Incarnation: k.stream().Incarnation}
		bounds, err := k.brokers[0].Admin().ReadBounds(k.t.Context(), shard)
		return err == nil && bounds.Purged > w.offset
	})
}

// evictViews briefly lowers a server's memory budget, until its views lose some or all of their entries.
func (k *keyOrder) evictViews() {
	if k.spec.Durability == "Memory" { // the stream would lose its records too
		return
	}
	via, share := k.anyServer(), pick(k.run, 0.99, 0.7, 0)
	budget := via.Memory()
	defer budget.Resize(budget.Limit())
	before := budget.ViewBytes()
	for limit := int64(8 << 20); limit > 1<<10 && float64(budget.ViewBytes()) > share*float64(before); limit -= limit / 4 {
		budget.Resize(limit)
	}
	if after := budget.ViewBytes(); after < before {
		k.logf("shrink the views of %s from %d to %d bytes", via.Name, before, after)
		k.shared.note(sawViewEviction)
	}
}

// settleTables waits until every table has the last writes, and checks the states that each has passed through.
func (k *keyOrder) settleTables() {
	for passes, deadline := 0, time.Now().Add(settleLimit); passes < 2; passes++ {
		time.Sleep(replayQuiet)
		k.noteEvictions()
		var unsettled error
		for _, t := range k.tables {
			testkit.Must(k.t, t.checkHistory(&k.model))
			unsettled = errors.Join(unsettled, t.checkSettled(&k.model))
		}
		if unsettled != nil {
			if passes = -1; time.Now().After(deadline) {
				k.t.Fatalf("%v\nthe shard history is %+v", unsettled, k.stream().ShardHistory)
			}
		}
	}
	k.shared.restoring.Store(false)
	k.checkValueReads()
	for _, t := range k.tables {
		t.markSettled(&k.model)
		k.noteSettled(t)
	}
	if len(k.brokers) > 1 && k.spec.Durability == "Quorum" {
		k.noteFollowers()
	}
	for _, key := range []string{pick(k.run, k.keys...), pick(k.run, k.keys...), pick(k.run, k.model.writes...).key} {
		k.checkValue(key, "Client.Value", (*server).nativeValue)
		k.checkValue(key, "GET /value", (*server).httpValue)
	}
}

func (k *keyOrder) noteSettled(t *liveTable) {
	values, _ := t.contents()
	seen := map[situation]bool{sawSettledSSE: t.sse, sawSettledGo: !t.sse, sawRelay: (*t.servers.Load())[0].Config.Relay != nil}
	for key, number := range k.model.floorAt(len(k.model.writes)) {
		if last := k.model.writes[number]; t.Matches(key) {
			seen[sawRemovedValue] = seen[sawRemovedValue] || values[key] != last.value && values[key] == ""
			seen[sawOutdatedValue] = seen[sawOutdatedValue] || values[key] != last.value && values[key] != ""
			seen[sawMixedWriters] = seen[sawMixedWriters] || slices.ContainsFunc(k.model.writes, func(w *keyWrite) bool {
				return w.key == key && w.shard != last.shard && w.writer.isNative() != last.writer.isNative()
			})
		}
	}
	for s, occurred := range seen {
		if occurred {
			k.shared.note(s)
		}
	}
}

// noteFollowers must run while only tables are subscribed.
func (k *keyOrder) noteFollowers() {
	for _, n := range k.brokers {
		list, err := n.Admin().Subscriptions(k.t.Context(), admin.SubscriptionQuery{})
		testkit.Must(k.t, err)
		if slices.ContainsFunc(list.Subscriptions, func(s admin.Subscription) bool { return s.Follower }) {
			k.shared.note(sawFollower)
			return
		}
	}
}

// checkValue requires the first successful lookup of a key to return its last write.
func (k *keyOrder) checkValue(key, what string, lookUp func(*server, context.Context, string) (map[string]string, error)) {
	via := k.anyServer()
	testkit.Retry(k.t, what, retryPause, func(ctx context.Context) error {
		values, err := lookUp(via, ctx, key)
		if keymodel.IsTransient(err) {
			return err
		}
		if k.noteEvictions(); err == nil {
			err = k.model.checkSettled(keymodel.Selection{Keys: []string{key}}, values)
		}
		if err != nil {
			k.t.Fatalf("%s %s of key %s at %s: %v", timestamp(), what, key, via.Name, err)
		}
		return nil
	})
}

// nativeValue returns a table with only the key.
func (s *server) nativeValue(ctx context.Context, key string) (map[string]string, error) {
	e, found, err := s.native.Value(ctx, s.http.Stream, []byte(key))
	if !found {
		return map[string]string{}, err
	}
	return map[string]string{key: string(e.Payload)}, err
}

func (s *server) httpValue(ctx context.Context, key string) (map[string]string, error) {
	values := map[string]string{}
	request := wstest.Request{Op: http.MethodGet, Path: "/value?format=json&key=" + url.QueryEscape(key)}
	err := s.http.Do(ctx, request, func(body io.Reader) error {
		var record struct{ Key, Payload string }
		err := json.NewDecoder(body).Decode(&record)
		values[record.Key] = record.Payload
		return err
	})
	if err != nil && strings.Contains(err.Error(), `"key_not_found"`) {
		return values, nil
	}
	return values, err
}

// A relay receives the records of a second publisher before the layout that reports it. The interval delays the key's
// older record, but not the first record of the idle shard.
func TestTablesKeepTheirOrderWhenPublishersBeginToDisagree(t *testing.T) {
	for _, initialShards := range []uint32{1, 2} {
		t.Run(fmt.Sprint(initialShards), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				k := &keyOrder{run: newRun(t, testkit.Seed(t)), keys: []string{"k"}, counts: []uint32{initialShards}}
				k.shared.tasks, k.shared.note = k.newTasks(), func(situation) {}
				k.brokers = []*simcluster.Node{k.c.AddStandalone("n1", k.configure).Start()}
				k.servers = []*server{k.connect(k.brokers[0]), k.connect(k.c.AddRelay("relay", k.brokers, withHTTP, simcluster.WithKafka).Start())}
				k.spec = admin.StreamSpec{Name: adminName(tableStream), Shards: initialShards, Durability: "Durable", Routing: "modulo"}
				_, _, err := k.brokers[0].Admin().CreateStream(t.Context(), k.spec, "")
				testkit.Must(t, err)
				for _, sse := range []bool{false, true} {
					k.startTable(&liveTable{sse: sse, steady: true, interval: 100 * time.Millisecond}, k.servers[1:], 0)
				}
				if time.Sleep(time.Second); initialShards == 1 {
					_, err = k.brokers[0].Admin().UpdateStream(t.Context(), k.spec.Name, admin.StreamChange{Shards: new(uint32(2))})
					testkit.Must(t, err)
					k.counts = append(k.counts, 2)
				}
				time.Sleep(2 * time.Second)
				for _, kind := range []writerKind{goWriter, goWriter, customWriter} {
					w := k.newWrite(kind, "k", k.model.newValue(0))
					if kind == customWriter {
						w.shard = 1 - k.model.writes[0].shard
					}
					k.send(w, k.servers[0])
				}
				k.settleTables()
			})
		})
	}
}
