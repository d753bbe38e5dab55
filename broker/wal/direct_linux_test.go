package wal

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"unsafe"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
)

// directFS counts written bytes, and rejects unaligned direct writes.
type directFS struct {
	vfs.FS

	openErr, writeErr error // results of direct I/O
	buffered, direct  atomic.Int64
}

type directFile struct {
	vfs.File

	fs     *directFS
	direct bool
}

func (d *directFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	direct := flag&openDirect != 0
	if direct && d.openErr != nil {
		return nil, d.openErr
	}
	f, err := d.FS.OpenFile(name, flag, perm)
	return directFile{f, d, direct}, err
}

func (f directFile) WriteAt(b []byte, pos int64) (int, error) {
	switch {
	case !f.direct:
		f.fs.buffered.Add(int64(len(b)))
	case (uintptr(pos)|uintptr(len(b))|uintptr(unsafe.Pointer(&b[0])))%blockBytes != 0:
		return 0, errors.New("unaligned direct write")
	case f.fs.writeErr != nil:
		return 0, f.fs.writeErr
	default:
		f.fs.direct.Add(int64(len(b)))
	}
	return f.File.WriteAt(b, pos)
}

// appendSized appends n entries, each in its own batch.
func appendSized(t *testing.T, e *Entries, n, size int) []Entry {
	t.Helper()
	added := entryRange(e.Last()+1, e.Last()+uint64(n), 1, size)
	for i := range added {
		must(t, e.Append(added[i:i+1]))
	}
	return added
}

func wantRecovered(t *testing.T, cfg Config, want []Entry) {
	t.Helper()
	l, _ := mustOpen(t, cfg)
	if diff := diffEntries(want, allEntries(t, mustEntries(t, l, "e"))); diff != "" {
		t.Fatalf("recovered entries (-want +got):\n%.2000s", diff)
	}
}

func TestLargeBatchesAreWrittenOnceAndDirectly(t *testing.T) {
	const size, n = 300 << 10, 10
	disk := faultfs.New(1)
	fsys := &directFS{FS: disk}
	l, _ := mustOpen(t, Config{FS: fsys, Dir: testDir, forceDirect: true, FileBytes: 4 << 20, CacheBytes: -1})
	e := mustEntries(t, l, "e")
	expect := func(when string, used, unused *atomic.Int64) {
		t.Helper()
		used.Store(0)
		unused.Store(0)
		appendSized(t, e, n, size)
		if got, other := used.Load(), unused.Load(); got < n*size || got > n*(size+3*blockBytes) || other > fileHeaderLen {
			t.Fatalf("%s: wrote %d bytes in the expected way and %d in the other, want about %d and 0", when, got, other, n*size)
		}
	}
	appendSized(t, e, n, size)
	expect("large batches, direct", &fsys.direct, &fsys.buffered)
	allEntries(t, e)
	expect("after cache misses, buffered", &fsys.buffered, &fsys.direct)
	appendSized(t, e, n, size)
	expect("a file later, direct", &fsys.direct, &fsys.buffered)

	appendSized(t, e, 30, 100)
	if mustClose(t, l); l.active.size <= l.active.end.Load() || disk.OpenFiles() != 0 {
		t.Errorf("after small batches and Close: %d bytes preallocated and %d files open, want some and 0", l.active.size-l.active.end.Load(), disk.OpenFiles())
	}
}

func TestDirectAndBufferedWritesShareARealFile(t *testing.T) {
	cfg := Config{FS: &directFS{FS: vfs.OS}, Dir: t.TempDir(), FileBytes: 512 << 10, bulkBytes: 16 << 10}
	l, _ := mustOpen(t, cfg)
	e, random := mustEntries(t, l, "e"), rand.New(rand.NewPCG(1, 1))
	var want []Entry
	for range 150 {
		want = append(want, appendSized(t, e, 1, 1+random.IntN(8<<random.IntN(15))+random.IntN(16<<10))...)
		_, err := vfs.ReadFile(vfs.OS, l.active.path) // caches the blocks that the next batch overwrites
		must(t, err)
	}
	mustClose(t, l)
	wantRecovered(t, cfg, want)
}

func TestRejectedDirectIOFallsBackToThePageCache(t *testing.T) {
	for _, fsys := range []*directFS{{openErr: syscall.EINVAL}, {openErr: syscall.EMFILE}, {writeErr: syscall.EINVAL}, {writeErr: syscall.ENOSPC}} {
		disk := faultfs.New(1)
		fsys.FS = disk
		l, _ := mustOpen(t, Config{FS: fsys, Dir: testDir, forceDirect: true, bulkBytes: 100})
		want := appendSized(t, mustEntries(t, l, "e"), 10, 1000)
		wantRecovered(t, testConfig(disk.CrashImage(faultfs.Drop, 1)), want)
	}
}

func TestFailedDirectWritePoisonsTheLog(t *testing.T) {
	fsys := &directFS{FS: faultfs.New(1)}
	l, _ := mustOpen(t, Config{FS: fsys, Dir: testDir, forceDirect: true, bulkBytes: 100})
	e := mustEntries(t, l, "e")
	appendSized(t, e, 10, 1000)
	fsys.writeErr = syscall.EIO
	must(t, expectError(ErrPoisoned, e.Append(entryRange(11, 11, 1, 1000))))
}

// The disk fills inside the batch or inside its padding. Exactly the acknowledged entries must be recovered.
func TestDirectWriteOnAFullDisk(t *testing.T) {
	for free := int64(0); free < 3*blockBytes; free += 509 {
		disk := faultfs.New(1)
		l, _ := mustOpen(t, Config{FS: disk, Dir: testDir, forceDirect: true, bulkBytes: 100})
		e := mustEntries(t, l, "e")
		want := appendSized(t, e, 10, 1000)
		disk.SetSpace(disk.Used() + free)
		if err := e.Append(entryRange(11, 11, 1, 7000)); !errors.Is(err, ErrDiskFull) {
			must(t, err)
			want = append(want, entry(11, 1, 7000))
		}
		wantRecovered(t, testConfig(disk.CrashImage(faultfs.Keep, 1)), want)
		disk.SetSpace(1 << 30)
		want = append(want, appendSized(t, e, 2, 500)...)
		wantRecovered(t, testConfig(disk.CrashImage(faultfs.Drop, 1)), want)
	}
}

func TestUnknownFileSystemGetsNoDirectIO(t *testing.T) {
	fsys := &directFS{FS: faultfs.New(1)}
	l, _ := mustOpen(t, Config{FS: fsys, Dir: t.TempDir() + "/only-in-memory", bulkBytes: 100})
	appendSized(t, mustEntries(t, l, "e"), 10, 1000)
	if got := fsys.direct.Load(); got != 0 {
		t.Errorf("appends wrote %d bytes directly, want 0", got)
	}
}
