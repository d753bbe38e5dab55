package backup

import (
	"context"
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// trimmedInGap reports a trim into an offset gap as release 0.2.0 does.
type trimmedInGap struct {
	*deployment

	gap, oldest uint64
}

func (b trimmedInGap) ReadLog(ctx context.Context, ref admin.ShardRef, from uint64) (admin.LogPage, error) {
	p, err := b.deployment.ReadLog(ctx, ref, max(from, b.gap))
	p.OldestOffset = b.oldest
	return p, err
}

func TestEarlierReleaseTrimmedIntoGap(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	r.create(d)
	testkit.Must(t, d.DeleteStream(t.Context(), named("orders")))
	r.restore(d, RestoreOptions{})
	d.publish("orders", 2, 0)
	want := d.events("orders")[10:]

	fresh := openRepository(t, t.TempDir())
	if _, err := fresh.Create(t.Context(), trimmedInGap{d, 10, 11}, CreateOptions{}); err != nil {
		t.Errorf("back up a broker of that release: %v", err)
	} else {
		fresh.restore(d, ordersAs("fresh"))
		d.wantEvents("fresh", want)
	}

	// An incremental backup of that release starts inside the gap.
	m, err := r.readManifest(t.Context(), r.create(d).ID, visitor{})
	testkit.Must(t, err)
	m.Streams[slices.IndexFunc(m.Streams, func(s streamBackup) bool { return s.Spec.Name == named("orders") })].Shards[0].First = 11
	data, err := m.encode()
	testkit.Must(t, err)
	testkit.Must(t, r.Store.Delete(t.Context(), manifestKey(m.ID)))
	testkit.Must(t, r.Store.Put(t.Context(), manifestKey(m.ID), data))
	r.restore(d, ordersAs("incremental"))
	d.wantEvents("incremental", want)
}

func TestUntilKeepsEarlierTrimIntoGap(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	r.moment()
	r.create(d)
	testkit.Must(t, d.DeleteStream(t.Context(), named("orders")))
	r.restore(d, RestoreOptions{})
	d.publish("orders", 2, 0)
	d.consume("orders", "g", 1)
	r.create(d)
	d.trim("orders", 11)
	d.consume("orders", "g", 1)
	o := ordersAs("copy")
	o.Until = r.moment()
	r.create(d)
	if got := r.restore(d, o).Streams[0]; got.Records != 2 {
		t.Errorf("restored the trimmed records: %+v", got)
	}
	d.wantEvents("copy", d.events("orders"))
	if got := d.consume("copy", "g", 5); len(got) != 2 {
		t.Errorf("the group received %v, want the two records that it had not finished in the earlier backup", got)
	}
}

func TestUntilBetweenTrimsEndsAtTheLastRecord(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	d.trim("orders", 1)
	d.trim("orders", 2)
	o := ordersAs("copy")
	o.Until = r.moment()
	d.trim("orders", 3)
	r.create(d)
	r.restore(d, o)
	sub, err := d.subscribe("copy", client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	defer sub.Close()
	if got := sub.LiveOffset(); got != 10 {
		t.Errorf("live offset of the restored stream: got %d, want 10, because no event follows", got)
	}
}
