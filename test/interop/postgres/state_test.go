package postgres

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestBrokersShareConsumerGroups(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	brokers := []*testBroker{startBroker(t), startBroker(t)}
	group := func(i int) *client.Group { return brokers[i%2].client.Group(ordersStream, "g") }
	for _, b := range brokers {
		b.create(d)
	}
	c := d.connect()
	var deliveries [100]atomic.Int32
	exec(t, c, "SELECT felix.append('orders', 'x') FROM generate_series(1, 100)")
	open := begin(t, c) // an application's transaction must not block consumers
	appendTo(t, open, "uncommitted")
	var total atomic.Int32
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for total.Load() < 100 && !t.Failed() {
				records, err := group(i).Poll(ctx, 0, client.PollOptions{MaxRecords: 3, Wait: 20 * time.Millisecond, Visibility: time.Hour})
				for _, r := range records {
					total.Add(1)
					if deliveries[r.Offset].Add(1) > 1 {
						t.Errorf("offset %d was claimed twice", r.Offset)
					}
					if r.Offset != 7 {
						err = errors.Join(err, group(i+1).Ack(ctx, r))
					}
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	testkit.Must(t, open.Rollback(ctx))

	testkit.Must(t, group(0).DeadLetter(ctx, client.Delivery{Offset: 7}))
	brokers[1].restart()
	testkit.Must(t, group(1).Redrive(ctx, 0, 7))
	exec(t, c, "DELETE FROM felix.state_entries WHERE value IS NULL") // the tombstone expires before broker 0 reads it
	want := client.GroupInfo{Exists: true, Committed: 100, Tail: 100, Lag: 1, Owed: 1}
	want.Settings.Policy = client.GroupPolicy{MaxAttempts: 15, Backoff: time.Second, MaxBackoff: time.Minute, Visibility: 30 * time.Second}
	want.DeadLetterBytes = 13 // the copy of the redriven record stays until the record is finished
	if info, err := group(0).Describe(ctx, 0); err != nil || info != want {
		t.Errorf("describe: %+v, %v", info, err)
	}
	if r, err := group(1).Poll(ctx, 0, client.PollOptions{MaxRecords: 100}); err != nil || len(r) != 1 || r[0].Offset != 7 {
		t.Errorf("after the restart: %+v, %v", r, err)
	}

	testkit.Must(t, brokers[0].Admin().DeleteStream(ctx, nameOf(orders)))
	testkit.Eventually(t, "the state is deleted", func() bool {
		var rows int
		return c.QueryRow(ctx, "SELECT count(*) FROM felix.state_entries").Scan(&rows) == nil && rows == 0
	})
}

func TestStateRequiresMigrationAndOwnerRole(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	c := d.connect()
	for _, role := range []string{"append", "read"} {
		user := connect(t, d.dsnOf(d.role(c, role, "felix_"+role), "x"))
		for _, sql := range []string{"SELECT felix.read_state(1, '', 0)", "SELECT felix.delete_state(1, '')", "TABLE felix.state_entries"} {
			if _, err := user.Exec(ctx, sql); stateOf(err) != "42501" {
				t.Errorf("%s as %s: %v", sql, role, err)
			}
		}
	}
	exec(t, c, `DROP TABLE felix.states, felix.state_entries; DELETE FROM felix.schema_versions WHERE version = 4;
		DROP FUNCTION felix.lock_state, felix.read_state, felix.write_state, felix.delete_state`)
	d.write(d.dsnOf(d.role(c, "owner", "felix_owner"), "x"))
	b := startBroker(t, polls(100*time.Millisecond))
	b.create(d)
	b.publishWithRetry("a")
	g := b.client.Group(ordersStream, "g")
	_, err := g.Poll(ctx, 0, client.PollOptions{})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled || !strings.Contains(e.Message, "migrate") {
		t.Errorf("before the migration: %v", err)
	}
	_, err = pglog.Migrate(ctx, d.dsn())
	testkit.Must(t, err)
	testkit.Eventually(t, "a poll succeeds", func() bool {
		records, _ := g.Poll(ctx, 0, client.PollOptions{})
		return len(records) == 1
	})
}

func TestCommitIsAtomicAcrossBrokers(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	a, b := startBroker(t), startBroker(t)
	a.create(d)
	b.create(d)
	ref := wire.StreamRef{TenantID: tenant, Namespace: ordersStream.Namespace, Stream: orders}
	appendTo(t, d.connect(), "sql")
	for i, step := range []struct {
		expected        uint64
		value, response string
	}{{1, "first", "commit_ok"}, {2, "", "commit_ok"}, {2, "late", "publish_refused"}} {
		m, err := []*testBroker{a, b}[i%2].client.Request(ctx, &wire.Commit{
			StreamRef: ref, Event: []byte("event"), ExpectedOffset: &step.expected,
			Changes: []wire.StateChange{{Op: "put", Key: "k", Value: []byte("replaced")}, {Op: "put", Key: "k", Value: []byte(step.value)}},
		}, nil)
		if err != nil || m.MessageType() != step.response {
			t.Fatalf("commit %d: %+v, %v", i, m, err)
		}
	}
	m, err := a.client.Request(ctx, &wire.StateGet{StreamRef: ref, Key: "k"}, nil)
	if v, ok := m.(*wire.StateValue); !ok || len(v.Value) != 0 || v.Version == nil || *v.Version != 2 {
		t.Errorf("state: %+v, %v", m, err)
	}
	a.publishWithRetry("next")
	expectRecords(t, b.subscribe(client.Earliest()), 0, "sql", "event", "event", "next")
}
