package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// simulate runs a test in simulated time, with a broker to back up and an empty one.
func simulate(t *testing.T, test func(t *testing.T, source, target *deployment, r *testRepository)) {
	t.Helper()
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		r.Now = time.Now
		start := func(name string) *deployment {
			n := c.AddStandalone(name).Start()
			return &deployment{Client: n.Admin(), records: n.Client(), t: t}
		}
		test(t, start("source"), start("target"), r)
	})
}

// busyBroker calls work before each read of a shard, one call at a time.
type busyBroker struct {
	Broker
	turn chan struct{}
	work func()
}

func busy(b Broker, work func()) busyBroker { return busyBroker{b, make(chan struct{}, 1), work} }

func (b busyBroker) ReadLog(ctx context.Context, shard admin.ShardRef, from uint64) (admin.LogPage, error) {
	b.turn <- struct{}{}
	defer func() { <-b.turn }()
	b.work()
	return b.Broker.ReadLog(ctx, shard, from)
}

func (b busyBroker) ReadState(ctx context.Context, shard admin.ShardRef, cursor string) (admin.StatePage, error) {
	b.turn <- struct{}{}
	defer func() { <-b.turn }()
	b.work()
	return b.Broker.ReadState(ctx, shard, cursor)
}

func streamOf(name string) client.Stream { return client.Stream{Namespace: "default", Name: name} }

func (d *deployment) createPipeline() {
	for _, name := range []string{"orders", "invoices", "ledger", "checkpoints"} {
		d.create(admin.StreamSpec{Name: named(name)})
	}
	_, _, err := d.CreateCache(d.t.Context(), admin.CacheSpec{CacheName: admin.CacheName{Tenant: named("").Tenant, Namespace: "default", Cache: "view"}}, "")
	testkit.Must(d.t, err)
}

func (d *deployment) publishID(stream string, n int) client.Receipt {
	receipt, err := d.records.Publish(d.t.Context(), streamOf(stream), client.Message{ID: strconv.Itoa(n)})
	testkit.Must(d.t, err)
	return receipt
}

// process performs each kind of write for the nth order, in the order in which progress reports them.
func (d *deployment) process(n int) {
	ctx, value := d.t.Context(), []byte(strconv.Itoa(n))
	time.Sleep(time.Millisecond)
	d.publishID("orders", n)
	d.publishID("invoices", n)
	commit := client.Commit{EntityKey: []byte("e"), Changes: []client.StateChange{{Key: "n", Delete: true}, {Key: "n", Value: value}}}
	_, ledgerErr := d.records.Commit(ctx, streamOf("ledger"), commit)
	_, cacheErr := d.records.Cache("default", "view").Put(ctx, "n", value, 1000*time.Hour)
	_, checkpointErr := d.records.Commit(ctx, streamOf("checkpoints"), commit)
	ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: named("").Tenant, Namespace: "default", Stream: "orders"}, Group: "g"}
	_, err := d.records.Request(ctx, &wire.KafkaOffsetCommit{GroupRef: ref, Offset: int64(n)}, nil)
	testkit.Must(d.t, errors.Join(ledgerErr, cacheErr, checkpointErr, err))
	d.consume("orders", "g", 1)
}

func (d *deployment) state(name string) *shardstate.State {
	streams, err := d.Entries(d.t.Context())
	testkit.Must(d.t, err)
	st := &streams[slices.IndexFunc(streams, func(s admin.Stream) bool { return s.Spec.Stream == name })]
	p, err := d.ReadState(d.t.Context(), admin.ShardRef{Name: st.Spec.Name, Incarnation: st.Incarnation}, "")
	batch := new(shardstate.State).Begin()
	testkit.Must(d.t, errors.Join(err, batch.LoadPage(p.Entries)))
	return batch.Finish()
}

// progress returns how many orders each write of process reflects.
func (d *deployment) progress() []int {
	number := func(stream string, table shardstate.Table, skip int) int {
		e, _ := d.state(stream).Get(table, "n")
		n, err := strconv.Atoi(string(e.Value[min(skip, len(e.Value)):]))
		testkit.Must(d.t, err)
		return n
	}
	if got := d.state("cache~view").Len(shardstate.TableCacheExpiry); got != 1 {
		d.t.Errorf("expiry entries of one cache key: got %d, want 1", got)
	}
	kafka, _ := d.state("orders").Get(shardstate.TableKafkaOffsets, "g")
	info, err := d.group("orders", "g").Describe(d.t.Context(), 0)
	testkit.Must(d.t, err)
	return []int{
		len(d.events("orders")), len(d.events("invoices")), d.state("invoices").Len(shardstate.TableMessageIDs),
		len(d.events("ledger")), number("ledger", shardstate.TableCommits, 0), number("cache~view", shardstate.TableCache, expiryBytes),
		number("checkpoints", shardstate.TableCommits, 0), int(kafka.Version), int(info.Committed),
	}
}

func TestRestoredProgressIsNeverNewerThanTheData(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.createPipeline()
		n := 0
		running := busy(source, func() { n++; source.process(n) })
		r.create(running)
		before := n
		r.create(running) // incremental
		r.restore(target, RestoreOptions{})
		got := target.progress()
		if !slices.IsSortedFunc(got, func(a, b int) int { return b - a }) || slices.Min(got) < before {
			t.Errorf("orders in each successive write: got %v, want no increase and at least %d", got, before)
		}
	})
}

func TestUntilRestoresNoLaterProgress(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		earlierBackup, duringBackup bool
		want                        []int
	}{
		"between backups":  {true, false, []int{2, 2, 2, 2, 2, 1, 2, 1, 1}},
		"during a backup":  {true, true, []int{2, 2, 2, 2, 2, 1, 2, 1, 1}},
		"before the first": {false, false, []int{2, 2, 2, 2, 2, 2, 2, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
				source.createPipeline()
				if source.process(1); c.earlierBackup {
					r.create(source)
				}
				source.process(2)
				var until time.Time
				passTime := func() {
					if until.IsZero() {
						until = r.moment()
						source.process(3)
					}
				}
				if !c.duringBackup {
					passTime()
				}
				r.create(busy(source, passTime))
				r.restore(target, RestoreOptions{Until: until})
				if got := target.progress(); !slices.Equal(got, c.want) {
					t.Errorf("orders in each successive write: got %v, want %v", got, c.want)
				}
			})
		})
	}
}

func TestUntilKeepsBackedUpRecordsWithFutureTimestamps(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		r.Now = func() time.Time { return time.Now().Add(-time.Hour) } // the broker's clock is an hour ahead
		source.createPipeline()
		source.process(1)
		r.create(source)
		until := r.Now().Add(time.Second)
		time.Sleep(2 * time.Second)
		source.process(2)
		r.create(source)
		r.restore(target, RestoreOptions{Until: until})
		if got := target.progress(); slices.Min(got) != 1 || slices.Max(got) != 1 {
			t.Errorf("orders in each successive write: got %v, want 1 in all", got)
		}
	})
}

func TestBackupIncludesStreamsAndShardsAddedMeanwhile(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("orders")})
		reads := 0
		r.create(busy(source, func() {
			if reads++; reads != 2 { // the second read captures the groups
				return
			}
			_, err := source.UpdateStream(t.Context(), named("orders"), admin.StreamChange{Shards: new(uint32(3))})
			testkit.Must(t, err)
			source.create(admin.StreamSpec{Name: named("invoices")})
			source.publish("orders", 9, 0)
			source.publish("invoices", 9, 0)
		}))
		r.restore(target, RestoreOptions{})
		for _, name := range []string{"orders", "invoices"} {
			target.wantEvents(name, source.events(name))
		}
	})
}

func TestCommitWithoutUndoDataDuringBackupKeepsItsEvent(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("ledger")})
		commit := func(changes ...client.StateChange) {
			time.Sleep(time.Millisecond)
			_, err := source.records.Commit(t.Context(), streamOf("ledger"), client.Commit{EntityKey: []byte("e"), Changes: changes})
			testkit.Must(t, err)
		}
		commit(client.StateChange{Key: "a"})
		reads := 0
		r.create(busy(source, func() {
			if reads++; reads == 5 { // the snapshot after the cut
				commit(slices.Repeat([]client.StateChange{{Key: "a", Value: make([]byte, 1<<20)}}, 5)...)
				commit(client.StateChange{Key: "a", Value: []byte("last")})
			}
		}))
		r.restore(target, RestoreOptions{})
		target.wantEvents("ledger", source.events("ledger"))
		target.wantState("ledger", source.state("ledger"))
	})
}

func TestMessageIDsOfAnOldBackupAbsorbRepeats(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		n := c.AddStandalone("source").Start()
		d := &deployment{Client: n.Admin(), records: n.Client(), t: t}
		d.create(admin.StreamSpec{Name: named("invoices")})
		d.publishID("invoices", 1)
		r.create(d)
		testkit.Must(t, d.records.Close())
		n.Stop()
		time.Sleep(48 * time.Hour)
		n = c.AddStandalone("target").Start()
		d = &deployment{Client: n.Admin(), records: n.Client(), t: t}
		r.restore(d, RestoreOptions{})
		time.Sleep(20 * time.Minute)
		if got := d.publishID("invoices", 1); !got.Duplicate {
			t.Errorf("repeated publish: got %+v, want a duplicate", got)
		}
	})
}

func TestBackupOfEarlierReleaseWarnsAboutGroups(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	for name, c := range map[string]struct {
		preceding   *CreateOptions
		adviseUntil bool
	}{
		"first backup":            {nil, false},
		"first backup of a cache": {&CreateOptions{Exclude: []admin.Name{named("cache~view")}}, false},
		"second backup of all":    {&CreateOptions{}, true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
				if source.createPipeline(); c.preceding != nil {
					_, err := r.Create(t.Context(), source, *c.preceding)
					testkit.Must(t, err)
				}
				source.process(1)
				r.moment()
				m, err := r.readManifest(t.Context(), r.create(source).ID, visitor{})
				testkit.Must(t, err)
				m.notes.CutFrom, m.notes.CutTo = time.Time{}, time.Time{}
				data, err := m.encode()
				testkit.Must(t, errors.Join(err, r.Store.Put(t.Context(), manifestKey(m.ID), data)))
				got, until := fmt.Sprint(r.restore(target, RestoreOptions{}).Streams), "--until "+m.Created.Format(time.RFC3339Nano)
				if !strings.Contains(got, "felix group seek") || strings.Contains(got, until) != c.adviseUntil {
					t.Errorf("warnings: got %s, want a seek, and %q: %t", got, until, c.adviseUntil)
				}
				o := ordersAs("copy")
				o.Until = m.Created
				r.restore(target, o)
				if got := target.consume("copy", "g", 1); len(got) != 1 {
					t.Errorf("poll after %s: got offsets %v, want 0", until, got)
				}
			})
		})
	}
}
