package backup

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestRestoredGroupCrossesTheOffsetGap(t *testing.T) {
	t.Parallel()
	d, _ := withCommits(t, nil, nil, nil, nil, nil, nil)
	ctx, options := t.Context(), client.PollOptions{MaxRecords: 5, Visibility: time.Hour}
	group := func(stream string) *client.Group {
		return d.records.Group(client.Stream{Namespace: "default", Name: stream}, "g")
	}
	held, err := group("orders").Poll(ctx, 0, options)
	testkit.Must(t, err)
	for _, record := range held {
		if record.Offset == 0 || record.Offset == 3 {
			testkit.Must(t, group("orders").Ack(ctx, record))
		} else {
			testkit.Must(t, group("orders").Nack(ctx, record, 0))
		}
	}
	r := openRepository(t, t.TempDir())
	r.create(d)
	for _, tt := range []struct {
		name  string
		until time.Time
		want  []uint64
	}{
		{"all", time.Time{}, []uint64{1, 2, 4, 5}},
		{"some", commitEpoch.Add(time.Second), []uint64{0, 1}}, // offset 0 was acknowledged after that time
		{"none", commitEpoch.Add(-time.Second), nil},
	} {
		o := ordersAs(tt.name)
		o.Until = tt.until
		r.restore(d, o)
		var got []uint64
		drain := func() {
			records, err := group(tt.name).Poll(ctx, 0, options)
			testkit.Must(t, err)
			for _, record := range records {
				got = append(got, record.Offset)
				testkit.Must(t, group(tt.name).Ack(ctx, record))
			}
			if info, err := group(tt.name).Describe(ctx, 0); err != nil || info.Lag != 0 {
				t.Errorf("%s: after offsets %v: %+v, %v", tt.name, got, info, err)
			}
		}
		drain()
		tt.want = append(tt.want, d.publish(tt.name, 1, 0))
		drain()
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got offsets %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestUntilRewindsGroupsThatSkippedTheRestoredRecords(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	r.moment()
	d.consume("orders", "g", 2)
	r.create(d)
	d.consume("orders", "new", 1)
	o := ordersAs("copy")
	o.Until = r.moment()
	d.trim("orders", 8)
	d.consume("orders", "g", 1)
	d.consume("orders", "new", 1)
	r.create(d)
	if got := r.restore(d, o).Streams[0].Warnings; len(got) != 1 {
		t.Errorf("warnings: %q", got)
	}
	for name, want := range map[string][]uint64{"g": {2, 3, 4}, "new": {0, 1, 2}} {
		if got := d.consume("copy", name, 3); !slices.Equal(got, want) {
			t.Errorf("group %s received %v, want %v", name, got, want)
		}
	}
}

func TestUntilKeepsTheSettingsOfARestartedGroup(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	d.trim("orders", 1)
	r.moment()
	r.create(d)
	want, err := d.ApplyGroup(t.Context(), named("orders"), "g", admin.GroupConfig{Ordered: new(true), GroupPolicy: admin.GroupPolicy{MaxAttempts: 7}})
	testkit.Must(t, err)
	o := ordersAs("copy")
	o.Until = r.moment()
	d.trim("orders", 8)
	d.consume("orders", "g", 1)
	r.create(d)
	r.restore(d, o)
	if got := d.consume("copy", "g", 1); !slices.Equal(got, []uint64{1}) {
		t.Errorf("the group received %v, want offset 1", got)
	}
	want.Created = false
	if got, err := d.GroupSettings(t.Context(), named("copy"), "g"); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestRestoredDeadLetterKeepsItsRemovedRecord(t *testing.T) {
	t.Parallel()
	ctx, d, r := t.Context(), withOrders(t, 3, 0), openRepository(t, t.TempDir())
	failed := d.poll("orders", "g", 1)[0]
	testkit.Must(t, d.group("orders", "g").DeadLetter(ctx, failed))
	d.trim("orders", 2)
	r.create(d)
	r.restore(d, ordersAs("copy"))
	testkit.Must(t, d.group("copy", "g").Redrive(ctx, 0, failed.Offset))
	if got := d.poll("copy", "g", 1); len(got) != 1 || got[0].Offset != failed.Offset || !slices.Equal(got[0].Payload, failed.Payload) {
		t.Errorf("got %+v, want %+v", got, failed)
	}
}

func TestUntilRestoresGroupsFromTheEarlierBackup(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	r.moment()
	d.consume("orders", "current", 4)
	d.consume("orders", "behind", 2)
	r.create(d)
	d.consume("orders", "current", 2)
	testkit.Must(t, d.group("orders", "current").DeadLetter(t.Context(), d.poll("orders", "current", 1)[0]))
	d.consume("orders", "behind", 3)
	d.consume("orders", "new", 6)
	o := ordersAs("copy")
	o.Until = r.moment()
	r.create(trimmedInGap{d, 4, 4}) // like retention, it raises the oldest offset without a trim
	r.restore(d, o)
	for name, want := range map[string][]uint64{"current": {4, 5}, "behind": {2, 3}, "new": {0, 1}} {
		if got := d.consume("copy", name, 2); !slices.Equal(got, want) {
			t.Errorf("group %s received %v, want %v", name, got, want)
		}
	}
	if dead, err := d.group("copy", "current").DeadLetters(t.Context(), 0); err != nil || len(dead) != 0 {
		t.Errorf("dead letters: got %v, %v; want none", dead, err)
	}
}

func (d *deployment) group(stream, name string) *client.Group {
	return d.records.Group(client.Stream{Namespace: "default", Name: stream}, name)
}

func (d *deployment) poll(stream, group string, n int) []client.Delivery {
	d.t.Helper()
	records, err := d.group(stream, group).Poll(d.t.Context(), 0, client.PollOptions{MaxRecords: n})
	testkit.Must(d.t, err)
	return records
}

// consume acknowledges up to n records and returns their offsets.
func (d *deployment) consume(stream, group string, n int) (offsets []uint64) {
	d.t.Helper()
	for _, record := range d.poll(stream, group, n) {
		offsets = append(offsets, record.Offset)
		testkit.Must(d.t, d.group(stream, group).Ack(d.t.Context(), record))
	}
	return offsets
}

func TestUntilDropsGroupStateOfLaterRecords(t *testing.T) {
	t.Parallel()
	ctx, d, r := t.Context(), withOrders(t, 4, 0), openRepository(t, t.TempDir())
	testkit.Must(t, d.group("orders", "g").DeadLetter(ctx, d.poll("orders", "g", 1)[0]))
	d.consume("orders", "g", 3)
	r.moment()
	r.create(d)
	o := ordersAs("copy")
	o.Until = r.moment()
	d.publish("orders", 4, 0)
	testkit.Must(t, d.group("orders", "g").DeadLetter(ctx, d.poll("orders", "g", 1)[0]))
	d.consume("orders", "g", 1)
	testkit.Must(t, d.group("orders", "g").Nack(ctx, d.poll("orders", "g", 2)[0], 0))
	r.create(d)
	r.restore(d, o)
	g := d.group("copy", "g")
	if info, err := g.Describe(ctx, 0); err != nil || info.Committed != 4 || info.Lag != 0 || info.DeadLetters != 1 {
		t.Errorf("after the restore: %+v, %v", info, err)
	}
	_, err := g.RedriveAll(ctx, 0)
	testkit.Must(t, err)
	want := []uint64{0, d.publish("copy", 1, 0)}
	if got := d.consume("copy", "g", 9); !slices.Equal(got, want) {
		t.Errorf("got offsets %v, want %v", got, want)
	}
	if info, err := g.Describe(ctx, 0); err != nil || info.Lost != 0 || info.Lag != 0 || info.DeadLetterBytes != 0 {
		t.Errorf("in the end: %+v, %v", info, err)
	}
}

func TestRestoreKeepsTheShardHistory(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 1, 0), openRepository(t, t.TempDir())
	want, err := d.UpdateStream(t.Context(), named("orders"), admin.StreamChange{Shards: new(uint32(3))})
	testkit.Must(t, err)
	r.create(d)
	r.restore(d, ordersAs("copy"))
	got, err := d.Stream(t.Context(), named("copy"))
	if err != nil || len(want.ShardHistory) != 1 || !reflect.DeepEqual(got.ShardHistory, want.ShardHistory) {
		t.Errorf("got %v, %v; want %v", got.ShardHistory, err, want.ShardHistory)
	}
}
