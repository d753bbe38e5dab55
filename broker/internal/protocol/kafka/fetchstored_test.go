package kafka

import (
	"log/slog"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

const storedRecords = 4

// storedFixture is an authenticated connection, and a log with storedRecords batches of one record.
type storedFixture struct {
	c    *conn
	disk *faultfs.FS
	log  *seglog.Log
}

func newStoredFixture(t *testing.T) *storedFixture {
	t.Helper()
	m, err := metrics.New(nil)
	testkit.Must(t, err)
	svc := service.New(&service.Config{
		Metrics: m, Log: slog.New(slog.DiscardHandler), Memory: memory.New(256<<20, nil),
		TenantLimit: func(string) service.TenantLimit { return service.TenantLimit{} },
	})
	t.Cleanup(func() { svc.Close() })
	client, err := svc.Connect(t.Context(), "client", nil)
	testkit.Must(t, err)
	t.Cleanup(client.Close)
	f := &storedFixture{c: &conn{svc: svc, session: client.NewSession()}, disk: faultfs.New(1)}
	t.Cleanup(f.c.session.Close)
	if e := f.c.session.Assume(auth.NewPrincipal("alice", "t", nil)); e != nil {
		t.Fatal(e)
	}
	f.log, _, err = seglog.Open(seglog.Config{FS: f.disk, Dir: "/log"})
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, f.log.Close()) })
	for offset := range uint64(storedRecords) {
		frame := wire.AppendOffsetFrame(nil, offset, wire.RecordsOf([]byte("value")))
		testkit.Must(t, f.log.Append([]seglog.Record{{Kind: seglog.KindEvents, Base: offset, Count: 1, Frame: frame}}))
	}
	return f
}

// read returns the number of records that the smallest read from offset 0 yields.
func (f *storedFixture) read(bounds stream.Bounds) (records int, _ error) {
	o := stream.ReadOptions{End: bounds.End, MaxRecords: maxReadRecords, MaxBytes: minReadBytes}
	batches, err := f.c.readStored(nil, f.log, shardKey{}, o, bounds)
	for _, b := range batches {
		records += b.records
	}
	return records, err
}

// A follower reports its leader's end, which can exceed the part of its own log that is committed.
func TestStoredReadStopsAtTheLocalMark(t *testing.T) {
	t.Parallel()
	f := newStoredFixture(t)
	for mark := range storedRecords + 1 {
		if got, err := f.read(stream.Bounds{End: storedRecords, Mark: uint64(mark)}); got != mark || err != nil {
			t.Errorf("read with the mark at %d: got %d records and error %v, want %d records", mark, got, err, mark)
		}
	}
}

func TestStoredReadChargesItsWholeBuffer(t *testing.T) {
	t.Parallel()
	f := newStoredFixture(t)
	entered, release := f.disk.Hold(faultfs.OpRead, nil)
	done := make(chan error, 1)
	go func() {
		_, err := f.read(stream.Bounds{End: storedRecords, Mark: storedRecords})
		done <- err
	}()
	select {
	case <-entered:
	case err := <-done:
		release()
		t.Fatalf("read: got the result %v, want it to wait for the disk", err)
	}
	if got := f.c.svc.Memory.Used(memory.Ingress); got < maxReadBytes {
		t.Errorf("memory charged during a small read: got %d, want at least the buffer's %d bytes", got, maxReadBytes)
	}
	release()
	testkit.Must(t, <-done)
	if got := f.c.svc.Requests.InFlight.Used(); got != 0 {
		t.Errorf("request budget after the read: got %d bytes in use, want 0", got)
	}
}
