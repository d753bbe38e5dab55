package wal

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// All journal and entry appends that arrive during a flush share the next flush. Each journal's appends are
// acknowledged in order.
func TestGroupCommit(t *testing.T) {
	fsys := faultfs.New(1)
	cfg := testConfig(fsys)
	cfg.BatchBytes = 1 << 20
	l, _ := mustOpen(t, cfg)
	must(t, put(mustJournal(t, l, "first"), 0, 1, []byte("x"))) // creates the file
	entered, release := fsys.Hold(faultfs.OpDatasync, nil)
	defer release()
	a := newAcks()
	first := mustJournal(t, l, "first")
	first.Append(1, 2, []byte("held"), a.done)
	<-entered

	before := fsys.Counts()
	var wg sync.WaitGroup
	for i := range 50 {
		j := mustJournal(t, l, fmt.Sprintf("j%d", i))
		for n := range uint64(3) {
			j.Append(n, n+1, []byte("data"), a.done)
		}
		e := mustEntries(t, l, fmt.Sprintf("e%d", i))
		wg.Go(func() {
			if err := e.Append(entryRange(1, 3, 1, 10)); err != nil {
				t.Error(err)
			}
		})
	}
	testkit.Eventually(t, "everybody waits", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.pending.waiters) == 200
	})
	release()
	wg.Wait()
	next, errs := a.wait(151)
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]uint64{2, 1, 2, 3, 1, 2, 3}, next[:7]); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
	after := fsys.Counts()
	if n := after.Of(faultfs.OpDatasync) - before.Of(faultfs.OpDatasync); n != 1 {
		t.Errorf("%d flushes for all", n)
	}
	if n := after.Of(faultfs.OpWrite) - before.Of(faultfs.OpWrite); n != 1 {
		t.Errorf("%d writes for all", n)
	}
}

// An append blocks while the pending bytes are at their limit, and resumes when they drain.
func TestPendingBytesAreBounded(t *testing.T) {
	fsys := faultfs.New(1)
	l, _ := mustOpen(t, testConfig(fsys))
	must(t, put(mustJournal(t, l, "j"), 0, 1, []byte("x")))
	entered, release := fsys.Hold(faultfs.OpDatasync, nil)
	defer release()
	a := newAcks()
	j := mustJournal(t, l, "j")
	j.Append(1, 2, make([]byte, 10<<10), a.done) // accepted although it is larger than a batch
	<-entered
	j.Append(2, 3, make([]byte, 1<<10), a.done)
	through := make(chan struct{})
	go func() {
		defer close(through)
		j.Append(3, 4, make([]byte, 1<<10), a.done)
	}()
	testkit.Eventually(t, "somebody waits for room", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.blockedAppends == 1
	})
	release()
	<-through
	next, errs := a.wait(3)
	if !slices.Equal(next, []uint64{2, 3, 4}) || errors.Join(errs...) != nil {
		t.Errorf("%d, %v", next, errs)
	}
}

// A log without appends neither writes nor flushes, even if records are deferred to the next commit.
func TestIdleNeverFlushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := faultfs.New(1)
		l, _, err := Open(testConfig(fsys))
		must(t, err)
		j := mustJournal(t, l, "j")
		must(t, put(j, 0, 10, []byte("data")))
		time.Sleep(time.Second)
		before := fsys.Counts()
		j.Release(5)
		j.Release(10)
		j.Release(10)
		time.Sleep(time.Hour)
		if diff := cmp.Diff(before, fsys.Counts()); diff != "" {
			t.Errorf("operations while idle (-before +after):\n%s", diff)
		}
		must(t, l.Close())
		l, rec, err := Open(testConfig(fsys))
		must(t, err)
		if len(rec.Journals) != 0 {
			t.Errorf("what was released is there after Close: %v", rec.Journals)
		}
		must(t, l.Close())
	})
}

// A journal declines appends while it is the only writer.
func TestJournalDeclinesSoleWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(faultfs.New(1))
		cfg.Alone = time.Second
		l, _, err := Open(cfg)
		must(t, err)
		defer func() { must(t, l.Close()) }()
		a := newAcks()
		one, two := mustJournal(t, l, "one"), mustJournal(t, l, "two")
		try := func(j *Journal) bool {
			at := j.highest
			took := j.Append(at, at+1, []byte("x"), a.done)
			synctest.Wait()
			return took
		}
		for range 2 {
			if try(one) {
				t.Error("a lone journal is taken")
			}
		}
		if !try(two) || !try(one) || !try(two) || !try(two) {
			t.Error("two are not")
		}
		time.Sleep(1100 * time.Millisecond)
		if try(two) {
			t.Error("one that is alone again is taken")
		}
		must(t, mustEntries(t, l, "e").Append(entryRange(1, 1, 1, 1)))
		if !try(two) {
			t.Error("one beside a store is not")
		}
	})
}

// A journal append does not allocate once its buffers have grown.
func TestJournalAppendAllocatesNothing(t *testing.T) {
	l, _ := mustOpen(t, Config{FS: faultfs.New(1), Dir: testDir, Alone: -1})
	j := mustJournal(t, l, "j")
	done := make(chan error, 1)
	report := func(_, _ uint64, err error) { done <- err }
	data := make([]byte, 300)
	at := uint64(0)
	step := func() {
		if !j.Append(at, at+1, data, report) {
			t.Fatal("declined")
		}
		at++
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	for range 100 {
		step()
	}
	before := l.commits.Load()
	if n := testing.AllocsPerRun(200, step); n > 1.5 { // the in-memory file system allocates occasionally
		t.Errorf("%.1f allocations for an append", n)
	}
	if l.commits.Load() == before {
		t.Error("nothing was committed")
	}
}
