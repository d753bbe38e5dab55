package backup

import (
	"bytes"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
)

// writeSparse creates a stream with one sparse record, in which the offsets 1 and 3 of 6 are removed.
func (d *deployment) writeSparse() {
	d.createTable(time.Hour)
	p, err := d.records.NewPublisher(client.Stream{Namespace: named("orders").Namespace, Name: "orders"}, client.PublisherConfig{Linger: time.Second})
	testkit.Must(d.t, err)
	for _, key := range []byte("axbxcx") {
		_, err := p.Publish(d.t.Context(), client.Message{Key: []byte{key}, Payload: bytes.Repeat([]byte{key}, 500)})
		testkit.Must(d.t, err)
	}
	testkit.Must(d.t, p.Close(d.t.Context()))
	time.Sleep(time.Minute)
}

// firstSparse returns the stream's first stored record, which must be sparse and have the given number of events.
func (d *deployment) firstSparse(events int) seglog.Record {
	d.t.Helper()
	st, err := d.Stream(d.t.Context(), named("orders"))
	testkit.Must(d.t, err)
	page, err := d.ReadLog(d.t.Context(), admin.ShardRef{Name: st.Spec.Name, Incarnation: st.Incarnation, PageVersion: admin.StoredPages}, 0)
	testkit.Must(d.t, err)
	records, err := logpage.Parse(page.Records)
	if err != nil || len(records) == 0 || records[0].Kind != seglog.KindSparse || countEvents(records[0]) != events {
		d.t.Fatalf("read the log: got %+v and %v, want a sparse record with %d events", records, err, events)
	}
	return records[0]
}

func TestRestoreKeepsSparseRecords(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	for trim, events := range map[uint64]int{0: 4, 2: 3} {
		simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
			source.writeSparse()
			r.create(source)
			last, err := seglog.RecordsFrom([]seglog.Record{source.firstSparse(4)}, 5)
			testkit.Must(t, err)
			want, err := tailDigest(last[0])
			testkit.Must(t, err)
			if got, err := tailDigest(source.firstSparse(4)); err != nil || got != want {
				t.Errorf("tail digest: got %s and %v, want %s like its last offset", got, err, want)
			}
			if trim > 0 {
				source.trim("orders", trim)
				r.create(source)
			}
			r.verified()
			r.restore(target, RestoreOptions{})
			if got, want := target.firstSparse(events).Frame, source.firstSparse(events).Frame; !bytes.Equal(got, want) {
				t.Errorf("restored record after a trim to %d: got %x, want %x", trim, got, want)
			}
		})
	}
}

// The fixture is a backup of writeSparse's stream, whose log ends at its compaction point.
func TestRestoreSparseFixture(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, _, target *deployment, _ *testRepository) {
		r := openRepository(t, "testdata/sparse")
		r.restore(target, RestoreOptions{})
		target.firstSparse(4)
		m, err := decodeManifest(bytes.NewReader(testkit.ReadFile(t, r.files(manifestFolder)[0])), visitor{})
		testkit.Must(t, err)
		if s := m.Streams[0].Shards[0]; s.Next != 6 || s.Compaction.Point != 6 {
			t.Errorf("manifest: got the end %d and the point %d, want 6 and 6", s.Next, s.Compaction.Point)
		}
	})
}
