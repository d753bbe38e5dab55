package catalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
)

const goldenJournal = "testdata/catalog-v6-journal.json"

func createMany(t *testing.T, c *Catalog, n int) {
	t.Helper()
	for range n {
		create(t, c, spec(fmt.Sprint("stream-", c.State().Streams())))
	}
}

func snapshotOf(t *testing.T, s *State) []byte {
	t.Helper()
	data, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func contentOf(t testing.TB, fsys vfs.FS, path string) []byte {
	t.Helper()
	data, err := vfs.ReadFile(fsys, path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// journaled returns a catalog with an empty journal on a simulated disk.
func journaled(t *testing.T) (*Catalog, *faultfs.FS) {
	t.Helper()
	cfg, disk := testConfig(t), faultfs.New(1)
	cfg.Path, cfg.FS = "/catalog.json", disk
	c := open(t, cfg)
	createMany(t, c, journalThreshold)
	return c, disk
}

func requireDurable(t *testing.T, disk *faultfs.FS, c *Catalog) {
	t.Helper()
	for _, policy := range []faultfs.Policy{faultfs.Drop, faultfs.Keep} {
		cfg := c.cfg
		cfg.FS = disk.CrashImage(policy, 1)
		if !bytes.Equal(snapshotOf(t, open(t, cfg).State()), snapshotOf(t, c.State())) {
			t.Fatalf("the state differs after a crash with policy %v", policy)
		}
	}
}

// smallJournal returns a file with every kind of record, and the state after each record.
func smallJournal(t *testing.T) ([]byte, []*State) {
	t.Helper()
	const size = 1024
	states := []*State{New()}
	var records []byte
	for i, cmd := range []Command{
		CreateStream{Spec: spec("a"), Incarnation: incarnation(1)},
		DeleteStream{Name: name("a"), Ends: []uint64{7}},
		CreateStream{Spec: memory("a", 2), Incarnation: incarnation(2)},
	} {
		next, r := states[i].applyWithLimits(0, cmd, epoch, Settings{}.withDefaults())
		record, err := encodeRecord(uint64(i+1), states[i], next)
		if err := errors.Join(r.Err, err); err != nil {
			t.Fatal(err)
		}
		states, records = append(states, next), append(records, record...)
	}
	data, j, err := encodeJournaled(states[0])
	if err != nil {
		t.Fatal(err)
	}
	head := bytes.Replace(data[:j.start], fmt.Append(nil, minJournalBytes), fmt.Append(nil, size), 1)
	return slices.Concat(head, records, padding(size-len(records)), []byte(journalClose)), states
}

func TestGoldenJournal(t *testing.T) {
	data, states := smallJournal(t)
	if *update {
		writeFile(t, goldenJournal, data)
	}
	if !bytes.Equal(data, contentOf(t, vfs.OS, goldenJournal)) {
		t.Errorf("the encoding differs from %s:\n%s", goldenJournal, data)
	}
	if got := snapshotOf(t, open(t, Config{Path: goldenJournal}).State()); !bytes.Equal(got, snapshotOf(t, states[3])) {
		t.Errorf("read %s", got)
	}
	// Earlier releases parse the whole file as JSON and then check the version.
	var env fileEnvelope
	if err := json.Unmarshal(data, &env); err != nil || env.Version != 6 {
		t.Errorf("an earlier release would find version %d, error %v", env.Version, err)
	}
}

func TestLostOrAlteredJournalIsRejected(t *testing.T) {
	data, _ := smallJournal(t)
	refused := func(what string, damaged []byte) {
		t.Helper()
		_, err := decode("c", damaged)
		if _, ok := errors.AsType[*CorruptError](err); !ok {
			t.Errorf("%s: got %v", what, err)
		}
	}
	for n := range data {
		refused(fmt.Sprint("truncated to ", n), data[:n])
	}
	lines := bytes.SplitAfter(data, []byte("\n"))
	for i := len(lines[0]); i < len(data)-len(lines[4]); i++ {
		for _, bit := range []byte{0x01, 0x10, 0x80} {
			damaged := bytes.Clone(data)
			damaged[i] ^= bit
			refused(fmt.Sprintf("bit %#x of byte %d", bit, i), damaged)
		}
	}
	refused("last record removed", bytes.Replace(data, lines[3], nil, 1))
	refused("last record zeroed", bytes.Replace(data, lines[3], make([]byte, len(lines[3])), 1))
	refused("earlier record erased", bytes.Replace(data, lines[2], padding(len(lines[2])), 1))
	refused("records reordered", slices.Concat(lines[0], lines[2], lines[1], lines[3], lines[4]))
}

func TestTornAppendIsReportedAndOverwritten(t *testing.T) {
	data, states := smallJournal(t)
	last := bytes.SplitAfter(data, []byte("\n"))[3]
	for n := 1; n < len(last); n++ {
		for _, torn := range [][]byte{slices.Concat(last[:n], padding(len(last)-n)), slices.Concat(padding(n), last[n:])} {
			var log strings.Builder
			disk := faultfs.New(1)
			cfg := Config{Path: "/catalog.json", FS: disk, Log: slog.New(slog.NewTextHandler(&log, nil))}
			if err := vfs.WriteFileAtomic(disk, cfg.Path, bytes.Replace(data, last, torn, 1), 0o600); err != nil {
				t.Fatal(err)
			}
			c := open(t, cfg)
			if !bytes.Equal(snapshotOf(t, c.State()), snapshotOf(t, states[2])) {
				t.Fatalf("torn at %d: wrong state", n)
			}
			create(t, c, spec("b")) // shorter than the torn record
			requireDurable(t, disk, c)
			if strings.Count(log.String(), "torn write") != 1 || c.journal.seq != 3 {
				t.Fatalf("torn at %d: %d records, log: %s", n, c.journal.seq, &log)
			}
		}
	}
}

func TestFailedAppendCanBeRetried(t *testing.T) {
	c, disk := journaled(t)
	for i, fault := range []faultfs.Fault{
		{Op: faultfs.OpOpen, Err: syscall.EMFILE},
		{Op: faultfs.OpWrite, Err: syscall.ENOSPC, Bytes: 50},
		{Op: faultfs.OpWrite, Err: syscall.ENOSPC, Bytes: 50, Times: -1},
		{Op: faultfs.OpDatasync, Err: syscall.ENOSPC},
		{Op: faultfs.OpDatasync, Err: syscall.EIO, Times: -1},
	} {
		before, s := c.State(), spec(fmt.Sprint("new-", i))
		disk.Inject(fault)
		_, _, err := c.Create(s, "")
		if _, ok := errors.AsType[*WriteError](err); !ok || !errors.Is(err, fault.Err) || c.State() != before {
			t.Fatalf("fault %d: got %v", i, err)
		}
		disk.Heal()
		requireDurable(t, disk, c)
		create(t, c, s)
		requireDurable(t, disk, c)
	}
}

func TestDeletionWorksWhenCompactionHasNoSpace(t *testing.T) {
	c, disk := journaled(t)
	disk.SetSpace(int64(len(contentOf(t, disk, c.cfg.Path))))
	var err error
	for i := 0; err == nil; i++ {
		_, _, err = c.Create(spec(fmt.Sprint("new-", i)), "")
	}
	if !vfs.IsFull(err) {
		t.Fatal(err)
	}
	for i := range 10 {
		if _, err := c.Delete(name(fmt.Sprint("new-", i)), []uint64{1}); err != nil {
			t.Fatal(err)
		}
	}
	requireDurable(t, disk, c)
	disk.Heal()
	create(t, c, spec("after"))
	requireDurable(t, disk, c)
}

func TestFileRemovedOrReplacedWhileOpenIsRewritten(t *testing.T) {
	c, disk := journaled(t)
	for _, change := range []func() error{
		func() error { return disk.Remove(c.cfg.Path) },
		func() error { return vfs.WriteFileAtomic(disk, c.cfg.Path, snapshotOf(t, New()), 0o600) },
	} {
		if err := change(); err != nil {
			t.Fatal(err)
		}
		createMany(t, c, 1)
		requireDurable(t, disk, c)
	}
}

func TestCompactionIsAmortised(t *testing.T) {
	c, disk := journaled(t)
	before := disk.Counts().Of(faultfs.OpRename)
	createMany(t, c, 2000)
	if n := disk.Counts().Of(faultfs.OpRename) - before; n < 1 || n > 5 {
		t.Errorf("2,000 creations rewrote the file %d times", n)
	}
	requireDurable(t, disk, c)
}

// Allocated bytes stand in for CPU time, which depends on the host.
func TestChangeDoesNotCopyTheState(t *testing.T) {
	allocated := func(streams int) uint64 {
		c := open(t, Config{InMemory: true})
		createMany(t, c, streams)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range 200 {
			e := create(t, c, spec(fmt.Sprint("stream-", i, "-new")))
			if _, err := c.Delete(e.Spec.Name, []uint64{0}); err != nil {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := allocated(200), allocated(4000); many > 3*few {
		t.Errorf("the same changes allocate %d bytes with 200 streams and %d with 4,000", few, many)
	}
}

func FuzzJournal(f *testing.F) {
	f.Add(contentOf(f, vfs.OS, goldenJournal))
	f.Fuzz(func(t *testing.T, data []byte) {
		st, j, err := decodeFile("c", data)
		if err != nil {
			return
		}
		if j.start > j.next || j.next+j.tornBytes > j.end || j.end > len(data) {
			t.Fatalf("journal %+v in a file of %d bytes", j, len(data))
		}
		if _, err := decode("c", snapshotOf(t, st)); err != nil {
			t.Fatalf("the replayed state cannot be stored: %v", err)
		}
	})
}
