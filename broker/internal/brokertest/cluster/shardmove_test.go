package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	peercall "felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/simdisk"
)

const moveRate = 256 << 10

// moveFixture is a cluster with one Durable shard, and a record of the writes that the shard has acknowledged.
type moveFixture struct {
	*simcluster.Cluster

	t      *testing.T
	client *client.Client
	entry  *catalog.Entry

	mu      sync.Mutex
	records map[uint64]string // offset to record id
	keys    map[string]uint64 // state key to version
	nextID  int
	slowest time.Duration // longest publish
}

func newMoveFixture(t *testing.T, retention admin.Retention) *moveFixture {
	f := &moveFixture{Cluster: brokertest.NewCluster(t), t: t, records: map[uint64]string{}, keys: map[string]uint64{}}
	for _, name := range []string{"a", "b", "z"} {
		brokertest.AddMember(f.Cluster, name, func(cfg *broker.Config) {
			cfg.Cluster.Groups, cfg.Cluster.MoveBytesPerSecond, cfg.Streams.SegmentBytes = 1, moveRate, 128<<10
		}).Start()
	}
	f.AwaitInSync()
	for _, from := range f.Members() {
		testkit.Eventually(t, "shard state is enabled", func() bool { return parts.Of(from.Broker()).Cluster.AllSupport(catalog.VersionShardState) })
		for _, to := range f.Members() {
			f.Net.Delay(from.Name, to.Name, 2*time.Millisecond, 0) // each phase of a move lasts long enough to be observed
		}
	}
	brokertest.CreateStream(t, f.Node("a"), admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Retention: retention})
	f.entry, f.client = &parts.Of(f.Node("a").Broker()).Cluster.State().List()[0], f.Dial(f.Members())
	return f
}

// place returns the shard's newest assignment in any running broker's catalog.
func (f *moveFixture) place() (p catalog.ShardPlace) {
	var newest *catalog.State
	for _, n := range f.Members() {
		if b := n.Broker(); b != nil && (newest == nil || parts.Of(b).Cluster.State().Version() > newest.Version()) {
			newest = parts.Of(b).Cluster.State()
		}
	}
	if e := newest.ByIncarnation(f.entry.Incarnation); e != nil {
		p = e.Places[0]
	}
	return p
}

func (f *moveFixture) owner() *simcluster.Node { return f.Node(f.place().Owner) }

func (f *moveFixture) shard(n *simcluster.Node) *local.Shard {
	return parts.Of(n.Broker()).Transfers.Local.Shard(backend.Key(f.entry, 0))
}

func (f *moveFixture) has(n *simcluster.Node, name string) bool {
	_, err := n.Disk().Stat(datadir.ShardDir(simcluster.DataDir, f.entry, 0) + name)
	return err == nil
}

func (f *moveFixture) progress(n *simcluster.Node) (p cluster.MoveProgress) {
	for _, p = range parts.Of(n.Broker()).Cluster.IncomingMoves() {
		break
	}
	return p
}

// testMove is a move that has begun.
type testMove struct {
	catalog.MoveShard

	from, to *simcluster.Node
}

// other returns a broker that does not own the shard.
func (f *moveFixture) other() *simcluster.Node {
	if f.place().Owner == "b" {
		return f.Node("z")
	}
	return f.Node("b")
}

func (f *moveFixture) begin() testMove {
	f.t.Helper()
	return f.beginTo(f.other())
}

func (f *moveFixture) beginTo(to *simcluster.Node) testMove {
	f.t.Helper()
	m := testMove{from: f.owner(), to: to}
	m.MoveShard = catalog.MoveShard{Name: f.entry.Spec.Name, Incarnation: f.entry.Incarnation, Epoch: f.place().Epoch, To: m.to.Name}
	r, err := parts.Of(m.to.Broker()).Cluster.Propose(brokertest.Bounded(f.t), catalog.BeginMove{MoveShard: m.MoveShard})
	testkit.Must(f.t, errors.Join(err, r.Err))
	return m
}

func (f *moveFixture) cancel(m testMove) {
	f.t.Helper()
	r, err := parts.Of(m.from.Broker()).Cluster.Propose(brokertest.Bounded(f.t), catalog.CancelMove{MoveShard: m.MoveShard})
	if err != nil || r.Err != nil && !errors.Is(r.Err, catalog.ErrStale) { // the move may just have finished
		f.t.Fatal(err, r.Err)
	}
}

// movePhases are the observable phases of a move, in order.
var movePhases = []struct {
	name    string
	reached func(*moveFixture, testMove) bool
}{
	{"copying", func(f *moveFixture, m testMove) bool { return f.progress(m.to).Copied > 32<<10 }},
	{"fenced", func(f *moveFixture, m testMove) bool { return f.has(m.from, "/HANDED") }},
	{"copied", func(f *moveFixture, m testMove) bool { return f.has(m.to, "/HANDED") }},
	{"finished", func(f *moveFixture, m testMove) bool { return f.place().Owner == m.To }},
}

// await polls more often than testkit.Eventually, so that it misses no phase.
func (f *moveFixture) await(what string, ok func() bool) {
	f.t.Helper()
	testkit.Retry(f.t, what, time.Millisecond, func(context.Context) error {
		if !ok() {
			return fmt.Errorf("the assignment is %+v", f.place())
		}
		return nil
	})
}

// settle waits until no move is in progress and only the owner has files of the shard.
func (f *moveFixture) settle() {
	f.t.Helper()
	testkit.Retry(f.t, "only the owner has the shard", 20*time.Millisecond, func(context.Context) error {
		p := f.place()
		if p.Moving != "" || parts.Of(f.owner().Broker()).Streams.Lookup(backend.Key(f.entry, 0)).Local == nil {
			return fmt.Errorf("the assignment is %+v", p)
		}
		for _, n := range f.Members() {
			if n.Name != p.Owner && f.has(n, "") {
				return fmt.Errorf("%s still has a copy", n.Name)
			}
		}
		return nil
	})
}

func (f *moveFixture) publisher() *client.Publisher {
	p, err := f.client.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true})
	testkit.Must(f.t, err)
	return p
}

// publish writes one record with a unique id and waits for its acknowledgement.
func (f *moveFixture) publish(p *client.Publisher, size int) error {
	f.mu.Lock()
	f.nextID++
	id := strconv.Itoa(f.nextID)
	f.mu.Unlock()
	ctx, cancel := context.WithTimeout(f.t.Context(), testkit.Timeout)
	defer cancel()
	began := time.Now()
	pending, err := p.Publish(ctx, client.Message{Payload: append([]byte(id+" "), make([]byte, size)...)})
	if err != nil {
		return err
	}
	receipt, err := pending.Wait(ctx)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if earlier, used := f.records[receipt.Offset]; used {
		f.t.Errorf("records %s and %s were both acknowledged at offset %d", earlier, id, receipt.Offset)
	}
	f.records[receipt.Offset], f.slowest = id, max(f.slowest, time.Since(began))
	return nil
}

func (f *moveFixture) fill(size int) {
	f.t.Helper()
	p := f.publisher()
	for range size / (16 << 10) {
		testkit.Must(f.t, f.publish(p, 16<<10))
	}
}

// commit sets a key of the shard's state. A failure is ignored, because only acknowledged writes must survive.
func (f *moveFixture) commit(key string, size int) {
	version, err := f.client.Commit(f.t.Context(), brokertest.StreamOf("s"), client.Commit{
		EntityKey: []byte("entity"), Changes: []client.StateChange{{Key: key, Value: make([]byte, size)}},
	})
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.keys[key] = version
	}
}

// repeat calls write at an interval until the returned function is called.
func repeat(interval time.Duration, write func()) (stop func()) {
	done := make(chan struct{})
	var task sync.WaitGroup
	task.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(interval):
				write()
			}
		}
	})
	return func() {
		close(done)
		task.Wait()
	}
}

// load publishes and commits until the returned function is called.
func (f *moveFixture) load(interval time.Duration, size int) (stop func()) {
	p := f.publisher()
	stopRecords := repeat(interval, func() {
		if err := f.publish(p, size); err != nil {
			f.t.Errorf("publish: %v", err)
		}
	})
	stopCommits := repeat(2*interval, func() { f.commit(fmt.Sprint("key", time.Now().UnixNano()), 8) })
	return func() {
		stopRecords()
		stopCommits()
	}
}

// verify checks that the shard has every acknowledged write from an offset on, and no record twice.
func (f *moveFixture) verify(from uint64) {
	f.t.Helper()
	ctx := brokertest.Bounded(f.t)
	through := f.owner().Client()
	sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(f.t, err)
	defer func() { _ = sub.Close() }()
	offsets := map[string]uint64{}
	for sub.Position() < sub.LiveOffset() {
		e, err := sub.Next(ctx)
		testkit.Must(f.t, err)
		if id, _, ok := bytes.Cut(e.Payload, []byte(" ")); ok {
			if earlier, seen := offsets[string(id)]; seen {
				f.t.Errorf("record %s is at offsets %d and %d", id, earlier, e.Offset)
			}
			offsets[string(id)] = e.Offset
		}
	}
	for offset, id := range f.records {
		if got, ok := offsets[id]; offset >= from && (!ok || got != offset) {
			f.t.Errorf("record %s, acknowledged at offset %d: present %v at %d", id, offset, ok, got)
		}
	}
	for key, version := range f.keys {
		if v, err := through.State(ctx, brokertest.StreamOf("s"), []byte("entity"), key); err != nil || !v.Found || v.Version != version {
			f.t.Errorf("state key %s: %+v, %v; want version %d", key, v, err, version)
		}
	}
}

// restart cuts a broker's power and starts it again.
func restart(n *simcluster.Node) {
	n.PowerOff()
	time.Sleep(time.Second)
	n.Start()
}

func simulateMove(t *testing.T, retention admin.Retention, test func(*testing.T, *moveFixture)) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) { test(t, newMoveFixture(t, retention)) })
}

// A fault in any phase of a move loses and duplicates nothing, and leaves no copy behind.
func TestShardMoveSurvivesFaultsInEveryPhase(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, fault := range map[string]func(*moveFixture, testMove){
		"owner":       func(_ *moveFixture, m testMove) { restart(m.from) },
		"destination": func(_ *moveFixture, m testMove) { restart(m.to) },
		"metadata leader": func(f *moveFixture, m testMove) {
			leader, _, _ := parts.Of(m.to.Broker()).Cluster.Leader(catalog.MetadataGroup)
			restart(f.Node(leader))
		},
		"cancellation": (*moveFixture).cancel,
	} {
		t.Run(name, func(t *testing.T) {
			simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
				f.fill(192 << 10)
				for _, phase := range movePhases {
					stop := f.load(20*time.Millisecond, 8)
					m := f.begin()
					f.await(phase.name, func() bool { return phase.reached(f, m) })
					fault(f, m)
					f.settle()
					stop()
					f.AwaitInSync()
				}
				restart(f.owner()) // the state must be on disk, not only in memory
				f.settle()
				f.verify(0)
				if len(f.keys) == 0 {
					t.Error("no commit was acknowledged")
				}
			})
		})
	}
}

// The copy of existing data is throttled and reports its progress. It ends although the publishers are faster than the
// throttle, and they wait only for the handover.
func TestShardMoveIsThrottledAndStaysWritable(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		const size = 4 * moveRate
		f.fill(size)
		stop := f.load(20*time.Millisecond, 16<<10) // about three times moveRate
		began, m := time.Now(), f.begin()
		time.Sleep(time.Second / 2)
		if p := f.progress(m.to); p.Copied < moveRate/4 || p.Copied > moveRate || p.Total < size || p.Total > 2*size {
			t.Errorf("progress after half a second: %d of %d bytes", p.Copied, p.Total)
		}
		if left := brokertest.Metric(t, m.to, "felix_shard_move_remaining_bytes"); left < size/2 {
			t.Errorf("%v bytes remain after half a second", left)
		}
		f.await("the move finishes", func() bool { return f.place().Owner == m.To })
		if took := time.Since(began); took < 3*time.Second || took > 6*time.Second {
			t.Errorf("the move took %v, want about 4s", took)
		}
		f.settle()
		stop()
		if f.slowest > 200*time.Millisecond {
			t.Errorf("a publish took %v", f.slowest)
		}
		testkit.Eventually(t, "the metrics count the move", func() bool {
			return brokertest.Metric(t, m.to, "felix_shard_move_copied_bytes_total") > size && brokertest.Metric(t, m.to, "felix_shard_move_remaining_bytes") == 0 &&
				brokertest.Metric(t, m.to, "felix_shard_move_handover_seconds") == 1 && brokertest.Metric(t, m.from, "felix_shard_move_freed_copies_total") == 1
		})
		f.verify(0)
	})
}

// The handover copies only the keys that have changed, and the new owner does not read the state or old records again.
func TestShardHandoverDoesNotReadTheWholeShard(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		const size = 1 << 20
		for i := range 16 {
			f.commit(fmt.Sprint("large", i), size/16)
		}
		f.fill(size)
		stop := f.load(20*time.Millisecond, 8)
		m := f.begin()
		f.await("the owner is fenced", func() bool { return f.has(m.from, "/HANDED") })
		opened, release := m.to.Disk().Hold(faultfs.OpOpen, func(name string) bool { return strings.Contains(name, "/state/snapshot") })
		defer release()
		f.await("the new owner serves", func() bool { return f.shard(m.to) != nil || len(opened) > 0 })
		if f.shard(m.to) == nil { // once the shard is served, the former owner asks for a check of the snapshot
			stop()
			t.Fatalf("the handover opened %s", <-opened)
		}
		// Opening a log scans the records after its newest producer snapshot.
		snapshots := brokertest.Glob(m.to, datadir.StreamsDir, "*/*/s/*/0/*.state")
		from, err := strconv.ParseUint(strings.TrimSuffix(path.Base(slices.Max(snapshots)), ".state"), 10, 64)
		testkit.Must(t, err)
		if scanned := f.shard(m.to).Segments.BytesAfter(from); scanned > 4<<10 {
			t.Errorf("the new owner scanned %d bytes", scanned)
		}
		stop()
		f.verify(0)
	})
}

// Acknowledgements of a consumer group and writes to a cache are kept in every phase of a move.
func TestGroupsAndCachesMoveWithTheirShard(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		ctx := brokertest.Bounded(t)
		moveDuring := func(write func()) {
			stop := repeat(3*time.Millisecond, write)
			time.Sleep(100 * time.Millisecond)
			m := f.begin()
			f.settle()
			stop()
			restart(m.to)
			f.settle()
		}
		f.fill(256 << 10)
		group, acked := f.client.Group(brokertest.StreamOf("s"), "workers"), map[uint64]bool{}
		_, _, err := group.Create(ctx, 0, client.Earliest())
		testkit.Must(t, err)
		p := f.publisher()
		consume := func() int {
			deliveries, _ := group.Poll(ctx, 0, client.PollOptions{}) // a failed poll delivers nothing
			for _, d := range deliveries {
				if acked[d.Offset] {
					t.Errorf("offset %d was delivered after its acknowledgement", d.Offset)
				}
				acked[d.Offset] = group.Ack(ctx, d) == nil
			}
			return len(deliveries)
		}
		moveDuring(func() {
			if err := f.publish(p, 8); err != nil {
				t.Errorf("publish: %v", err)
			}
			consume()
		})
		testkit.Must(t, f.publish(p, 8))
		testkit.Eventually(t, "the group receives a record after the move", func() bool { return consume() > 0 })

		_, _, err = f.Node("a").Admin().CreateCache(ctx, admin.CacheSpec{CacheName: admin.CacheName{Tenant: simcluster.Tenant, Namespace: "default", Cache: "c"}, Durability: "Durable"}, "")
		testkit.Must(t, err)
		for e := range parts.Of(f.Node("a").Broker()).Cluster.State().All() {
			if e.Spec.Name.IsCache() {
				f.entry = e
			}
		}
		cache, present, n := f.client.Cache("default", "c"), map[string]bool{}, 0
		moveDuring(func() {
			n++
			added, removed := strconv.Itoa(n), strconv.Itoa(n/2)
			if _, err := cache.Put(ctx, added, make([]byte, 1<<10), 0); err == nil {
				present[added] = true
			}
			delete(present, removed) // unknown unless the deletion is acknowledged
			if _, _, err := cache.Delete(ctx, removed); err == nil {
				present[removed] = false
			}
		})
		if len(present) < 10 {
			t.Errorf("only %d keys were written", len(present))
		}
		for key, want := range present {
			if _, found, err := cache.Get(ctx, key); err != nil || found != want {
				t.Errorf("key %s: found %v, %v; want %v", key, found, err, want)
			}
		}
	})
}

// A move follows trims and retention, and keeps the idempotent producers whose records have been removed.
func TestShardMoveFollowsRemovedRecords(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{MaxBytes: 512 << 10}, func(t *testing.T, f *moveFixture) {
		idle := f.publisher()
		testkit.Must(t, f.publish(idle, 1))
		f.fill(1 << 20)
		m := f.begin()
		f.await("the copy has begun", func() bool { return movePhases[0].reached(f, m) })
		f.fill(1 << 20) // retention overtakes the copy
		oldest, err := f.client.Trim(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Trim{Before: f.shard(m.from).Mark() - 20})
		testkit.Must(t, err)
		if f.place().Owner == m.To {
			t.Fatal("the move finished before the trim")
		}
		f.settle()
		restart(m.to)
		f.settle()
		k := f.shard(m.to)
		if k.Oldest() != oldest {
			t.Errorf("the oldest offset is %d, want %d", k.Oldest(), oldest)
		}
		testkit.Must(t, f.publish(idle, 1))
		last, _, err := k.Segments.Records(k.Mark()-1, 1, nil)
		if err != nil || last[0].Sequence != 1 { // a publisher that the shard has forgotten restarts at sequence 0
			t.Errorf("batch after the move: %+v, %v; want sequence 1", last, err)
		}
		f.verify(oldest)
	})
}

// A destination stops a copy before its disk is full, and deletes it. The move continues once there is space.
func TestShardMoveNeedsDiskSpace(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		const size, headroom = 1 << 20, simdisk.Capacity / 20
		f.fill(size)
		to := f.other()
		stopped := func() bool { return errors.Is(f.progress(to).Err, cluster.ErrNoSpace) && !f.has(to, "") }
		to.Disk().SetFree(headroom + size/2)
		m := f.begin()
		f.await("the copy is refused", stopped)
		if p := f.progress(to); p.Copied > 1<<10 {
			t.Errorf("copied %d bytes of a shard that does not fit", p.Copied)
		}
		to.Disk().Heal()
		f.await("the copy has begun", func() bool { return movePhases[0].reached(f, m) })
		to.Disk().SetFree(headroom)
		f.await("the copy is stopped", stopped)
		if n := brokertest.Metric(t, to, "felix_shard_move_failures_total"); n < 2 {
			t.Errorf("%v failed attempts were counted, want at least 2", n)
		}
		if parts.Of(to.Broker()).Reserve.Full() {
			t.Error("the destination's disk is full")
		}
		f.fill(16 << 10)
		to.Disk().Heal()
		f.settle()
		if f.owner() != to {
			t.Errorf("the assignment is %+v", f.place())
		}
		f.verify(0)
	})
}

// The owner serves a fenced shard again if the destination fails, which deletes its copy when it returns.
func TestOwnerCancelsStalledHandover(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(64 << 10)
		m := f.begin()
		f.await("the owner is fenced", func() bool { return f.has(m.from, "/HANDED") })
		m.to.PowerOff()
		began := time.Now()
		f.await("the owner serves", func() bool { return parts.Of(m.from.Broker()).Streams.Lookup(backend.Key(f.entry, 0)).Local != nil })
		if took := time.Since(began); took > 12*time.Second {
			t.Errorf("the shard was fenced for %v", took)
		}
		f.fill(16 << 10)
		m.to.Start()
		f.settle()
		f.verify(0)
	})
}

// Cancelling a move before the handover does not interrupt the shard. Deleting the stream also removes the copy.
func TestCancelledCopyIsDeleted(t *testing.T) {
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(512 << 10)
		m := f.begin()
		served := f.shard(m.from)
		f.await("the copy has begun", func() bool { return movePhases[0].reached(f, m) })
		f.cancel(m)
		f.settle()
		if f.shard(m.from) != served {
			t.Error("the owner reopened the shard")
		}
		m = f.begin()
		f.await("the copy has begun", func() bool { return movePhases[0].reached(f, m) })
		r, err := parts.Of(m.from.Broker()).Cluster.Propose(brokertest.Bounded(t), catalog.SealStream{Name: f.entry.Spec.Name, Incarnation: f.entry.Incarnation})
		testkit.Must(t, errors.Join(err, r.Err))
		time.Sleep(5 * time.Second)
		for _, n := range f.Members() {
			if left := brokertest.Glob(n, datadir.StreamsDir, "*/*/s/*"); len(left) > 0 {
				t.Errorf("%s still has %v", n.Name, left)
			}
		}
	})
}

// failCalls makes a broker fail peer calls as if it lacked the methods.
func failCalls(n *simcluster.Node, methods ...string) {
	for _, method := range methods {
		parts.Of(n.Broker()).Transfers.Peers.HandleCall(method, func(context.Context, string, json.RawMessage) (any, error) {
			return nil, &peercall.Error{Code: peercall.CodeUnknownMethod}
		})
	}
}

// A former owner keeps its log until the new owner confirms its own copy. The log is deleted after a restart, unless
// the shard has moved back or is lost.
func TestOldCopyIsKeptWhileItIsNeeded(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(64 << 10)
		moveAndKeep := func() testMove {
			failCalls(f.other(), "shard.verify")
			m := f.begin()
			time.Sleep(5 * time.Second)
			if f.owner() != m.to || !f.has(m.from, "/HANDED") {
				t.Fatalf("the former owner has no copy, or the shard has not moved: %+v", f.place())
			}
			f.fill(32 << 10)
			return m
		}
		m := moveAndKeep()
		m.from.Stop()
		restart(m.to)
		m.from.Start()
		f.settle()

		moveAndKeep()
		back := f.begin()
		f.await("the shard has moved back", func() bool { return f.place().Owner == back.To })
		restart(back.to)
		f.settle()
		f.verify(0)

		m = moveAndKeep()
		m.to.ReplaceVolume()
		m.to.Start()
		time.Sleep(10 * time.Second)
		if !f.has(m.from, "/HANDED") {
			t.Error("the only copy of a lost shard was deleted")
		}
	})
}

// An owner of an earlier release reports neither the shard's size nor the changes of its state.
func TestShardMovesFromEarlierRelease(t *testing.T) {
	testkit.Long(t)
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(256 << 10)
		failCalls(f.owner(), "shard.status", "shard.changes")
		stop := f.load(20*time.Millisecond, 16<<10)
		m := f.begin()
		f.settle()
		stop()
		if f.owner() != m.to {
			t.Errorf("the assignment is %+v", f.place())
		}
		f.verify(0)
	})
}

func TestMessageIDsMoveWithTheirShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f, h := newMoveFixture(t, admin.Retention{}), brokertest.IDHistory{Stream: "s"}
		h.Extend(t, f.client)
		m := f.begin()
		f.await("the move finishes", func() bool { return f.place().Owner == m.To })
		h.Extend(t, f.client)
	})
}

func TestRecordFieldsMoveWithTheirShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f, p := newMoveFixture(t, admin.Retention{}), fieldtest.Producer{Stream: "s"}
		p.Extend(t, f.client)
		m := f.begin()
		f.await("the move finishes", func() bool { return f.place().Owner == m.To })
		p.WantEnd(t, f.client, brokertest.Named("s").Tenant)
		p.Extend(t, f.client)
	})
}
