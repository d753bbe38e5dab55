package wal

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs/faultfs"
)

// Each write in turn fails with ENOSPC after a varying number of bytes. The failed append leaves no records, even after
// a crash, and the log continues without a reopen once there is free space.
func TestDiskFullAtEachWrite(t *testing.T) {
	for n := range 20 {
		for _, part := range []int{0, 1, 50, 1 << 20} {
			fsys := faultfs.New(1)
			cfg := testConfig(fsys)
			cfg.FileBytes = 700
			l, rec := mustOpen(t, cfg)
			must(t, rec.ReadOnly)
			fsys.Inject(faultfs.Fault{Op: faultfs.OpWrite, Skip: n, Times: 2, Err: syscall.ENOSPC, Bytes: part})
			e, j := mustEntries(t, l, "e"), mustJournal(t, l, "j")
			var want []Entry
			var pieces []journalRecord
			refused := 0
			for i := uint64(1); i <= 20; {
				add := entryRange(i, i+1, 1, 40)
				if err := e.Append(add); err != nil {
					if !errors.Is(err, ErrDiskFull) || !errors.Is(err, syscall.ENOSPC) || l.Err() != nil {
						t.Fatalf("write %d: %v; %v", n, err, l.Err())
					}
					refused++
					if diff := diffEntries(want, allEntries(t, e)); diff != "" {
						t.Fatalf("write %d, refused (-want +got):\n%s", n, diff)
					}
					if part < 1<<20 {
						again, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Keep, 1)))
						if diff := diffEntries(want, allEntries(t, mustEntries(t, again, "e"))); diff != "" {
							t.Fatalf("write %d, %d bytes, refused and opened again (-want +got):\n%s", n, part, diff)
						}
						mustClose(t, again)
					}
					continue
				}
				want = append(want, add...)
				i += 2
				p := journalRecord{i, i + 1, fmt.Sprint(i)}
				if err := put(j, p.From, p.Next, []byte(p.Data)); err != nil {
					must(t, expectError(ErrDiskFull, err))
					refused++
				} else {
					pieces = append(pieces, p)
				}
			}
			if refused == 0 {
				t.Fatalf("write %d: nothing was refused", n)
			}
			again, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Drop, 1)))
			if diff := diffEntries(want, allEntries(t, mustEntries(t, again, "e"))); diff != "" {
				t.Fatalf("write %d (-want +got):\n%s", n, diff)
			}
			if diff := cmp.Diff(pieces, replayed(t, mustJournal(t, again, "j"))); part < 1<<20 && diff != "" {
				t.Fatalf("write %d (-want +got):\n%s", n, diff)
			}
			mustClose(t, again)
			mustClose(t, l)
		}
	}
}

// If the disk fills up after the first batch of a multi-batch append, the written part does not prevent later appends.
func TestDiskFullDuringMultiBatchAppend(t *testing.T) {
	for _, follow := range []uint64{1, 40, 3} {
		fsys := faultfs.New(1)
		l, _ := mustOpen(t, testConfig(fsys))
		e := mustEntries(t, l, "e")
		fsys.Inject(faultfs.Fault{Op: faultfs.OpWrite, Skip: 1, Times: 1, Err: syscall.ENOSPC})
		must(t, expectError(ErrDiskFull, e.Append(entryRange(1, 20, 1, 300))))
		if e.First() != 0 || e.Last() != 0 {
			t.Fatalf("%d to %d are held", e.First(), e.Last())
		}
		want := entryRange(follow, follow+20, 2, 300)
		must(t, e.Append(want))
		again, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Drop, 1)))
		if diff := diffEntries(want, allEntries(t, mustEntries(t, again, "e"))); diff != "" {
			t.Fatalf("from %d (-want +got):\n%s", follow, diff)
		}
	}
}

// The first failed flush poisons the log. All pending appends fail, new ones are rejected, and acknowledged records
// survive a reopen.
func TestFailedFlushPoisons(t *testing.T) {
	fsys := faultfs.New(1)
	l, _ := mustOpen(t, testConfig(fsys))
	e, j := mustEntries(t, l, "e"), mustJournal(t, l, "j")
	must(t, e.Append(entryRange(1, 3, 1, 10)))
	must(t, put(j, 0, 1, []byte("kept")))
	fsys.Inject(faultfs.Fault{Op: faultfs.OpDatasync})
	must(t, expectError(ErrPoisoned, put(j, 1, 2, []byte("lost"))))
	must(t, expectError(ErrPoisoned, e.Append(entryRange(4, 4, 1, 10))))
	must(t, expectError(ErrPoisoned, e.TruncateTo(2)))
	must(t, expectError(ErrPoisoned, l.Err()))
	if j.Append(2, 3, []byte("x"), func(_, _ uint64, _ error) {}) {
		t.Error("a poisoned log takes an append")
	}
	if diff := diffEntries(entryRange(1, 3, 1, 10), allEntries(t, e)); diff != "" {
		t.Errorf("held (-want +got):\n%s", diff)
	}
	if err := l.Close(); !errors.Is(err, ErrPoisoned) {
		t.Errorf("close: %v", err)
	}

	// A reopen in the same boot must persist any data that the failed flush left only in the page cache.
	again, rec := mustOpen(t, testConfig(fsys))
	must(t, rec.ReadOnly)
	have := replayed(t, mustJournal(t, again, "j"))
	after, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Drop, 1)))
	if diff := cmp.Diff(have, replayed(t, mustJournal(t, after, "j"))); diff != "" {
		t.Errorf("read after the failed flush, gone after the power cut (-read +left):\n%s", diff)
	}
	if diff := diffEntries(entryRange(1, 3, 1, 10), allEntries(t, mustEntries(t, after, "e"))); diff != "" {
		t.Errorf("acknowledged (-want +got):\n%s", diff)
	}
}

// Each file operation fails once with each error. No acknowledged record is lost, and the log continues unless it was
// poisoned.
func TestAnyOperationFails(t *testing.T) {
	for _, op := range []faultfs.Op{faultfs.OpOpen, faultfs.OpWrite, faultfs.OpDatasync, faultfs.OpRename, faultfs.OpRemove, faultfs.OpSyncDir} {
		for _, with := range []error{syscall.EIO, syscall.ENOSPC, syscall.EROFS} {
			for skip := range 12 {
				name := fmt.Sprintf("%s %d: %v", op, skip, with)
				fsys := faultfs.New(1)
				cfg := testConfig(fsys)
				cfg.FileBytes = 600
				fsys.Inject(faultfs.Fault{Op: op, Skip: skip, Err: with})
				l, _, err := Open(cfg)
				if err != nil {
					t.Fatalf("%s: open: %v", name, err)
				}
				e := mustEntries(t, l, "e")
				var want []Entry
				first := uint64(1)
				for i := uint64(1); i <= 30; i++ {
					add := entryRange(i, i, 1, 90)
					err := e.Append(add)
					if err != nil && !errors.Is(err, ErrPoisoned) {
						err = e.Append(add)
					}
					if err != nil {
						must(t, expectError(ErrPoisoned, err))
						if !errors.Is(with, syscall.EIO) && op != faultfs.OpDatasync {
							t.Fatalf("%s: %v", name, err)
						}
						break
					}
					want = append(want, add...)
					if i%7 == 0 {
						if err := e.TruncateTo(i - 2); err == nil || e.TruncateTo(i-2) == nil {
							want = want[i-2-first:]
							first = i - 2
						}
					}
				}
				again, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Drop, 1)))
				got := allEntries(t, mustEntries(t, again, "e"))
				if len(got) > len(want) {
					got = got[:len(want)] // the outcome of the last append is unknown
				}
				if len(want) == 0 {
					want = nil
				}
				if diff := diffEntries(want, got); diff != "" {
					t.Fatalf("%s (-want +got):\n%s", name, diff)
				}
				_ = l.Close()
				mustClose(t, again)
			}
		}
	}
}

// The file system is read-only when a new or existing log is opened, and becomes writable later.
func TestOpenOnReadOnlyDisk(t *testing.T) {
	for _, with := range []bool{false, true} {
		fsys := faultfs.New(1)
		var want []Entry
		if with {
			l, _ := mustOpen(t, testConfig(fsys))
			want = entryRange(1, 3, 1, 10)
			must(t, mustEntries(t, l, "e").Append(want))
			mustClose(t, l)
		}
		fsys.SetReadOnly(true)
		l, rec := mustOpen(t, testConfig(fsys))
		must(t, expectError(ErrReadOnly, rec.ReadOnly))
		e := mustEntries(t, l, "e")
		if diff := diffEntries(want, allEntries(t, e)); diff != "" {
			t.Fatalf("files %v (-want +got):\n%s", with, diff)
		}
		next := entryRange(e.Last()+1, e.Last()+2, 2, 10)
		for range 2 {
			must(t, expectError(ErrReadOnly, e.Append(next)))
		}
		fsys.SetReadOnly(false)
		must(t, e.Append(next))
		if diff := diffEntries(append(want, next...), allEntries(t, e)); diff != "" {
			t.Fatalf("files %v (-want +got):\n%s", with, diff)
		}
		mustClose(t, l)
	}
}

// Appends fail when the disk fills up, and succeed again once there is free space.
func TestDiskFillsUp(t *testing.T) {
	fsys := faultfs.New(1)
	cfg := testConfig(fsys)
	cfg.FileBytes = 128 << 10
	l, _ := mustOpen(t, cfg)
	fsys.SetSpace(150 << 10)
	e := mustEntries(t, l, "e")
	var err error
	for err == nil {
		err = e.Append(entryRange(e.Last()+1, e.Last()+3, 1, 500))
	}
	must(t, expectError(ErrDiskFull, err))
	if e.Last() < 150 {
		t.Errorf("full at entry %d", e.Last())
	}
	must(t, expectError(ErrDiskFull, e.Append(entryRange(e.Last()+1, e.Last()+3, 1, 500))))
	last := e.Last()
	fsys.SetSpace(-1)
	must(t, e.Append(entryRange(last+1, last+3, 1, 500)))
	again, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Drop, 1)))
	if diff := diffEntries(allEntries(t, e), allEntries(t, mustEntries(t, again, "e"))); diff != "" {
		t.Error(diff)
	}
	if !strings.Contains(err.Error(), "disk full") {
		t.Error(err)
	}
}

func TestExhaustedDescriptorsDoNotPoison(t *testing.T) {
	for _, op := range []faultfs.Op{faultfs.OpOpen, faultfs.OpSyncDir} {
		fsys := faultfs.New(1)
		cfg := testConfig(fsys)
		cfg.FileBytes = 700
		l, _ := mustOpen(t, cfg)
		e := mustEntries(t, l, "e")
		appendNext := func() error { return e.Append(entryRange(e.Last()+1, e.Last()+1, 1, 40)) }
		fsys.Inject(faultfs.Fault{Op: op, Times: -1, Err: syscall.EMFILE})
		var err error
		for i := 0; err == nil && i < 100; i++ {
			err = appendNext()
		}
		must(t, expectError(ErrNoDescriptors, err))
		fsys.Heal()
		must(t, appendNext())
		mustClose(t, l)
	}
}
