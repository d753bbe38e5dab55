package backup

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/offline"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
)

func (d *deployment) wantLost(stream string, offset, available uint64) {
	d.t.Helper()
	_, err := d.subscribe(stream, client.SubscribeConfig{Start: client.At(offset)})
	if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorTooOld || e.Available != available {
		d.t.Errorf("subscribe at %d: got %v, want too_old with %d available", offset, err, available)
	}
}

func TestRestoreDeletedStream(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 10, 0), openRepository(t, t.TempDir())
	want := d.events("orders")
	r.create(d)
	lost := d.publish("orders", 5, 1)
	testkit.Must(t, d.DeleteStream(t.Context(), named("orders")))
	r.create(d) // no longer contains the stream

	resume := r.restore(d, RestoreOptions{Streams: []admin.Name{named("orders")}}).Streams[0].ResumeOffset
	d.wantEvents("orders", want)
	if got := d.publish("orders", 20, 2); got != resume+19 {
		t.Errorf("new records end at %d, want %d", got, resume+19)
	}
	d.wantLost("orders", lost, resume)
	sub, err := d.subscribe("orders", client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	for i := range uint64(11) {
		e, err := sub.Next(t.Context())
		testkit.Must(t, err)
		if e.Gap != 0 || e.Offset != i+e.Skipped || i < 10 && digest(e.Payload) != want[i].Payload || i == 10 && e.Offset != resume {
			t.Errorf("record %d: %+v", i, e)
		}
	}
	st, err := d.Stream(t.Context(), named("orders"))
	testkit.Must(t, err)
	if s := st.Shards[0]; s.NextOffset-s.GapOffsets != 30 {
		t.Errorf("shard status %+v does not show 30 records", s)
	}

	// A backup of a restored stream preserves the first gap.
	r.create(d)
	second := r.restore(d, ordersAs("again")).Streams[0].ResumeOffset
	d.stop()
	d.start()
	d.wantEvents("again", d.events("orders"))
	d.wantLost("again", lost, resume)
	d.wantLost("again", resume+21, second)
}

func TestRestoreAcrossClusterSizes(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	cluster, r := deploy(t, 3), openRepository(t, t.TempDir())
	testkit.Must(t, cluster.files.Settled(t.Context()))
	want := map[string][]event{}
	for _, durability := range []string{"Durable", "Memory", "Quorum"} {
		cluster.create(admin.StreamSpec{Name: named(durability), Durability: durability, Shards: 3})
		cluster.publish(durability, 60, 100)
		if durability != "Memory" {
			cluster.publish(durability, 1, testkit.Cases(2<<20, wire.MaxRecord-1024))
			want[durability] = cluster.events(durability)
		}
	}
	if c := r.create(cluster); c.Streams != 3 || c.Records != 122 {
		t.Fatalf("created %+v", c)
	}
	for _, name := range []string{"Durable", "Memory", "Quorum"} {
		testkit.Must(t, cluster.DeleteStream(t.Context(), named(name)))
	}
	for quorumAs, d := range map[string]*deployment{"Quorum": cluster, "Durable": deploy(t, 1)} {
		quorum := r.restore(d, RestoreOptions{}).Streams[2]
		if quorum.Durability != quorumAs {
			t.Errorf("restored %+v, want %s", quorum, quorumAs)
		}
		for name, events := range want {
			d.wantEvents(name, events)
		}
		for _, name := range []string{"Durable", "Memory", "Quorum"} {
			if offset := d.publish(name, 9, 0); offset < seglog.MinGapEnd {
				t.Errorf("stream %s reused offset %d", name, offset)
			}
		}
		events := d.events("Quorum")
		d.stop()
		data := d.files.Brokers[0].DataDir()
		if d == cluster { // the replica must fetch the records and the gap again
			testkit.Must(t, os.RemoveAll(filepath.Join(data, "streams/dev/default/Quorum")))
			if _, err := countOnDisk(data, "Quorum"); !errors.As(err, new(*inventory.LossError)) {
				t.Errorf("the removed replica is not reported: %v", err)
			}
		}
		d.start()
		for _, b := range d.files.Brokers {
			testkit.Eventually(t, "all records on "+b.Name, func() bool {
				n, err := countOnDisk(b.DataDir(), "Quorum")
				return err == nil && n == len(events)
			})
		}
		d.wantEvents("Quorum", events)
		d.wantLost("Quorum", 1000, quorum.ResumeOffset)
	}
	cluster.stop()
	data := cluster.files.Brokers[0].DataDir()
	testkit.Must(t, os.RemoveAll(filepath.Join(data, "raft", "g1")))
	if _, err := countOnDisk(data, "Quorum"); err == nil {
		t.Error("the removed Raft state is not reported")
	}
	wantMissingInstanceReported(t, cluster.files.Brokers[1].DataDir(), cluster.files.Brokers[1].ConfigFile())
}

// wantMissingInstanceReported removes the instance file of a stopped cluster member.
func wantMissingInstanceReported(t *testing.T, dataDir, configFile string) {
	t.Helper()
	file := filepath.Join(dataDir, "instance")
	id := strings.TrimSpace(string(testkit.ReadFile(t, file)))
	cfg, err := broker.ReadConfig(configFile)
	testkit.Must(t, errors.Join(err, os.Remove(file)))
	_, startErr := broker.Start(t.Context(), cfg)
	_, inspectErr := countOnDisk(dataDir, "Quorum") // the failed start wrote another id
	for _, err := range []error{startErr, inspectErr} {
		if err == nil || !strings.Contains(err.Error(), "removed or replaced") || !strings.Contains(err.Error(), id) {
			t.Errorf("without instance %s: %v", id, err)
		}
	}
}

func countOnDisk(dataDir, stream string) (n int, err error) {
	dir, err := offline.Open(dataDir)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	for _, fault := range dir.Faults {
		err = errors.Join(err, fault.Err)
	}
	for _, shard := range dir.Shards {
		if shard.Name.Stream == stream {
			_, scanErr := dir.Scan(&shard, func(r seglog.Record) error {
				n += countEvents(r)
				return nil
			})
			err = errors.Join(err, scanErr)
		}
	}
	return n, err
}

func TestRestoreNeverOverwrites(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 3, 0), openRepository(t, t.TempDir())
	d.create(admin.StreamSpec{Name: named("empty")})
	r.create(d)
	testkit.Must(t, d.DeleteStream(t.Context(), named("empty")))
	d.publish("orders", 1, 0)
	want := d.events("orders")
	if _, err := r.Restore(t.Context(), d, RestoreOptions{}); !errors.Is(err, ErrExists) {
		t.Fatal(err)
	}
	streams, err := listStreams(t.Context(), d)
	if err != nil || len(streams) != 1 {
		t.Fatalf("the rejected restore left %d streams: %v", len(streams), err)
	}
	_, err = d.ImportLog(t.Context(), admin.ShardRef{Name: named("orders"), Incarnation: streams[0].Incarnation}, nil)
	if !errors.Is(err, &admin.Error{Code: admin.CodeConflict}) {
		t.Errorf("import into a live stream: %v", err)
	}
	if got := r.restore(d, RestoreOptions{SkipExisting: true}).Streams; got[0].Skipped || !got[1].Skipped {
		t.Errorf("restored %+v", got)
	}
	d.wantEvents("orders", want)
}

func TestInterruptedRestoreIsUnavailableAndResumes(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 50, 100<<10), openRepository(t, t.TempDir())
	r.create(d)
	r.failAfter("get", 2) // the manifest and one chunk
	if _, err := r.Restore(t.Context(), d, ordersAs("copy")); !errors.Is(err, errStore) {
		t.Fatal(err)
	}
	r.failAfter("", 0)
	d.stop()
	d.start()

	st, err := d.Stream(t.Context(), named("copy"))
	if err != nil || !st.Restore.Pending || st.Shards[0].Error == "" || st.Shards[0].NextOffset == 0 {
		t.Fatalf("status %+v: %v", st, err)
	}
	_, subscribeErr := d.subscribe("copy", client.SubscribeConfig{NoReconnect: true})
	_, backupErr := r.Create(t.Context(), d, CreateOptions{})
	other := ordersAs("copy")
	other.Until, other.SkipExisting = time.Now(), true
	_, otherErr := r.Restore(t.Context(), d, other)
	for _, err := range []error{subscribeErr, backupErr, otherErr} {
		if err == nil || !strings.Contains(err.Error(), "incomplete") {
			t.Errorf("use of the partial stream: %v", err)
		}
	}
	_, err = d.FinishRestore(t.Context(), named("copy"), admin.FinishRestoreRequest{Incarnation: st.Incarnation, NextOffsets: []uint64{50}})
	if !errors.Is(err, &admin.Error{Code: admin.CodeConflict}) {
		t.Errorf("early finish: %v", err)
	}
	for _, want := range []int64{50 - int64(st.Shards[0].NextOffset), 0} {
		if got := r.restore(d, ordersAs("copy")).Streams[0].Records; got != want {
			t.Errorf("copied %d records, want %d", got, want)
		}
	}
	d.wantEvents("copy", d.events("orders"))
}

func TestImportLimitsOffsetGaps(t *testing.T) {
	t.Parallel()
	d := deploy(t, 1)
	st, err := d.BeginRestore(t.Context(), admin.RestoreRequest{Spec: admin.StreamSpec{Name: named("gaps")}, Source: "test", FirstOffsets: []uint64{0}})
	testkit.Must(t, err)
	var gaps []seglog.Record
	for next := uint64(0); len(gaps) < 1001; next = gaps[len(gaps)-1].Next() {
		gaps = append(gaps, seglog.GapRecord(next, 0, 1))
	}
	for _, step := range []struct {
		from, to int
		want     error
	}{
		{0, 1001, &admin.Error{Code: admin.CodeInvalidRequest}},
		{0, 1000, nil},
		{0, 1000, nil}, // a retry
		{1000, 1001, &admin.Error{Code: admin.CodeInvalidRequest}},
	} {
		_, err := d.ImportLog(t.Context(), admin.ShardRef{Name: named("gaps"), Incarnation: st.Incarnation}, logpage.Append(nil, gaps[step.from:step.to]...))
		if !errors.Is(err, step.want) {
			t.Errorf("gaps %d to %d: got %v, want %v", step.from, step.to, err, step.want)
		}
	}
}

// lossyBroker loses every other response to an import.
type lossyBroker struct {
	Broker
	calls int
}

func (b *lossyBroker) ImportLog(ctx context.Context, shard admin.ShardRef, records []byte) (admin.ImportResult, error) {
	result, err := b.Broker.ImportLog(ctx, shard, records)
	if b.calls++; b.calls%2 == 1 {
		return admin.ImportResult{}, io.ErrUnexpectedEOF
	}
	return result, err
}

func TestRestoreUntilWithLostResponses(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 5, 0), openRepository(t, t.TempDir())
	want := d.events("orders")
	later := d.publish("orders", 5, 1)
	first := r.create(d)
	r.create(d)
	o := ordersAs("copy")
	o.Until = time.UnixMicro(want[4].TimeMicros)
	got := r.restore(&lossyBroker{Broker: d}, o)
	if got.Backup != first.ID {
		t.Errorf("restored backup %s, want %s", got.Backup, first.ID)
	}
	d.wantEvents("copy", want)
	d.wantLost("copy", later, got.Streams[0].ResumeOffset)
}

func TestSkipLostResumesAfterGap(t *testing.T) {
	t.Parallel()
	d, r := withOrders(t, 3, 0), openRepository(t, t.TempDir())
	r.create(d)
	d.publish("orders", 3, 1)
	sub, err := d.subscribe("orders", client.SubscribeConfig{Start: client.At(6), SkipLost: true})
	testkit.Must(t, err)
	survivor := d.records
	defer survivor.Close()
	d.records = nil
	d.stop()
	testkit.Must(t, os.RemoveAll(d.files.Brokers[0].DataDir()))
	d.start()
	r.restore(d, RestoreOptions{})
	offset := d.publish("orders", 1, 2)
	if e, err := sub.Next(t.Context()); err != nil || e.Offset != offset || e.Gap == 0 {
		t.Errorf("got %+v, want offset %d after a gap: %v", e, offset, err)
	}
}

func TestRestoreFormatVersion1(t *testing.T) {
	t.Parallel()
	d := deploy(t, 1)
	openRepository(t, "testdata/v1").restore(d, RestoreOptions{})
	sub, err := d.subscribe("demo-copy", client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	for i, offset := range []uint64{0, 1, 2, 1798178923000000} {
		if e, err := sub.Next(t.Context()); err != nil || e.Offset != offset || string(e.Payload) != "abcd"[i:i+1] {
			t.Fatalf("record %d is %+v: %v", i, e, err)
		}
	}
	if sub.Position() != sub.LiveOffset() {
		t.Errorf("a subscriber that read everything is at %d, but the live offset is %d", sub.Position(), sub.LiveOffset())
	}
}

func TestRepeatedRestoreFailsIfTheStreamHasChanged(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("orders")})
		source.publish("orders", 10, 0)
		r.create(source)
		for name, change := range map[string]func(){
			"trimmed":  func() { target.trim("trimmed", 5) },
			"appended": func() { target.publish("appended", 1, 0) },
		} {
			o := ordersAs(name)
			r.restore(target, o)
			if got := r.restore(target, o).Streams[0]; len(got.Warnings) != 1 {
				t.Errorf("repeat before the stream is %s: got %+v, want one warning", name, got)
			}
			change()
			if _, err := r.Restore(t.Context(), target, o); !errors.Is(err, ErrExists) {
				t.Errorf("repeat after the stream is %s: got %v, want %v", name, err, ErrExists)
			}
			o.SkipExisting = true
			if got := r.restore(target, o).Streams[0]; !got.Skipped {
				t.Errorf("repeat with SkipExisting: got %+v, want it skipped", got)
			}
		}
	})
}
