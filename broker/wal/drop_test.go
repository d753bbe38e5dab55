package wal

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// While the log is over its size limit, only the owners that pin the oldest file are asked to release it. Once they
// have, the file is dropped and the next file's owners are asked.
func TestPressure(t *testing.T) {
	var mu sync.Mutex
	var asked []string
	var l *Log
	ready := make(chan struct{})
	cfg := testConfig(faultfs.New(1))
	cfg.FileBytes, cfg.MaxBytes = 1000, 3000
	cfg.Pressure = func(keys []string) {
		<-ready
		mu.Lock()
		asked = append(asked, keys...)
		mu.Unlock()
		for _, key := range keys {
			if key[0] == 'j' {
				mustJournal(t, l, key).Release(1 << 40)
				continue
			}
			// The test can close the log while a last call is still running.
			e := mustEntries(t, l, key)
			if err := e.TruncateTo(e.Last() + 1); err != nil && !errors.Is(err, ErrClosed) {
				t.Errorf("truncate %s: %v", key, err)
			}
		}
	}
	l, _ = mustOpen(t, cfg)
	close(ready)
	for i := range 4 {
		must(t, put(mustJournal(t, l, fmt.Sprintf("j%d", i)), 0, 1, make([]byte, 600)))
		must(t, mustEntries(t, l, fmt.Sprintf("e%d", i)).Append(entryRange(5, 5, 1, 600)))
	}
	testkit.Eventually(t, "there is room again", func() bool { return l.Stats().Bytes <= 3000 })
	mu.Lock()
	defer mu.Unlock()
	if len(asked) == 0 || !slices.IsSortedFunc(asked, func(a, b string) int { return int(a[1]) - int(b[1]) }) || slices.Contains(asked, "j3") {
		t.Errorf("asked: %v", asked)
	}
	if l.Stats().Dropped == 0 {
		t.Error("nothing was dropped")
	}
}

// A file is retained while any record in it or in an older file is needed.
func TestFilesAreDroppedOldestFirst(t *testing.T) {
	cfg := testConfig(faultfs.New(1))
	cfg.FileBytes = 500
	l, _ := mustOpen(t, cfg)
	a, b := mustJournal(t, l, "a"), mustEntries(t, l, "b")
	must(t, put(a, 0, 1, make([]byte, 500)))
	must(t, b.Append(entryRange(1, 1, 1, 500)))
	must(t, put(a, 1, 2, make([]byte, 500)))
	must(t, b.Append(entryRange(2, 2, 1, 500)))
	if diff := cmp.Diff([]string{"a"}, l.Stats().Pinned); diff != "" {
		t.Errorf("pinned (-want +got):\n%s", diff)
	}
	must(t, b.TruncateTo(2))
	a.Release(1)
	testkit.Eventually(t, "two files are dropped", func() bool { return l.Stats().Dropped == 2 })
	if diff := cmp.Diff([]string{"a"}, l.Stats().Pinned); diff != "" {
		t.Errorf("pinned (-want +got):\n%s", diff)
	}
	must(t, b.Forget())
	a.Forget()
	testkit.Eventually(t, "all but the last are dropped", func() bool { return l.Stats().Files == 1 })
}

// A failed drop is retried, and no data is lost in the meantime.
func TestDropFails(t *testing.T) {
	for _, op := range []faultfs.Op{faultfs.OpRename, faultfs.OpSyncDir} {
		fsys := faultfs.New(1)
		cfg := testConfig(fsys)
		cfg.FileBytes = 500
		l, _ := mustOpen(t, cfg)
		e := mustEntries(t, l, "e")
		for i := range uint64(3) {
			must(t, e.Append(entryRange(i+1, i+1, 1, 500)))
		}
		must(t, e.Append(entryRange(4, 4, 1, 100))) // so that the truncation does not start a new file
		fsys.Inject(faultfs.Fault{Op: op, Times: 2, Err: syscall.EIO})
		must(t, e.TruncateTo(4))
		testkit.Eventually(t, "it works in the end", func() bool { return l.Stats().Dropped >= 3 })
		again, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Drop, 1)))
		if diff := diffEntries(entryRange(4, 4, 1, 100), allEntries(t, mustEntries(t, again, "e"))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", op, diff)
		}
	}
}

// A journal's records can be rewritten at the end of the log, and are complete before and after a crash.
func TestCarry(t *testing.T) {
	fsys := faultfs.New(1)
	cfg := testConfig(fsys)
	cfg.FileBytes = 500
	l, _ := mustOpen(t, cfg)
	j, e := mustJournal(t, l, "j"), mustEntries(t, l, "e")
	for i := range uint64(5) {
		must(t, put(j, i, i+1, fmt.Appendf(nil, "%500d", i)))
		must(t, e.Append(entryRange(i+1, i+1, 1, 500)))
	}
	j.Release(2)
	must(t, e.TruncateTo(5))
	want := replayed(t, j)
	for range 3 {
		must(t, j.Carry())
		testkit.Eventually(t, "the old files are dropped", func() bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			return j.pins(l.files[0].pins[j]) || e.pins(l.files[0].pins[e])
		})
		again, _ := mustOpen(t, testConfig(fsys.CrashImage(faultfs.Drop, 1)))
		got := map[journalRecord]bool{}
		for _, p := range replayed(t, mustJournal(t, again, "j")) {
			got[p] = true
		}
		for _, p := range want {
			if !got[p] {
				t.Errorf("[%d, %d) is lost", p.From, p.Next)
			}
		}
		mustClose(t, again)
	}
	must(t, e.TruncateTo(6))
	must(t, j.Carry())
	testkit.Eventually(t, "only what was carried is left", func() bool { return l.Stats().Files <= 5 })
}

func TestAppendInProgressDoesNotPinTruncatedFiles(t *testing.T) {
	disk := faultfs.New(1)
	l, _ := mustOpen(t, testConfig(disk))
	e := mustEntries(t, l, "e")
	for i := range uint64(20) {
		must(t, e.Append(entryRange(i+1, i+1, 1, 1<<10)))
	}
	dropping, resumeDrop := disk.Hold(faultfs.OpRename, func(name string) bool { return strings.Contains(name, "spare") })
	defer resumeDrop()
	must(t, e.TruncateTo(20))
	<-dropping

	syncing, resumeSync := disk.Hold(faultfs.OpDatasync, nil)
	defer resumeSync()
	appended := make(chan error, 1)
	go func() { appended <- e.Append(entryRange(21, 21, 1, 1)) }()
	<-syncing
	resumeDrop()
	testkit.Eventually(t, "the truncated files to be dropped", func() bool { return l.Stats().Files <= 2 })
	resumeSync()
	must(t, <-appended)
	if got := allEntries(t, e); len(got) != 2 {
		t.Errorf("%d entries remain, want 2", len(got))
	}
}
