package reload

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fixture is a pair of files that is valid if both have the same content, like a certificate and its key.
type fixture struct {
	t             *testing.T
	dir           string
	now, mtime    time.Time
	readErr       error
	reads, parses int
	reports       []string
}

func newFixture(t *testing.T) *fixture {
	now := time.Now()
	f := &fixture{t: t, dir: t.TempDir(), now: now, mtime: now.Add(-time.Hour)}
	f.write("one", "crt", "key")
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fixture) write(content string, names ...string) {
	f.t.Helper()
	for _, name := range names {
		f.must(os.WriteFile(f.path(name), []byte(content), 0o600))
		f.must(os.Chtimes(f.path(name), f.mtime, f.mtime))
	}
}

func (f *fixture) config(interval time.Duration) Config[string] {
	paths := []string{f.path("crt"), f.path("key")}
	return Config[string]{
		Paths: paths, Interval: interval, Now: func() time.Time { return f.now },
		Read: func() ([][]byte, error) {
			if f.reads++; f.readErr != nil {
				return nil, f.readErr
			}
			return ReadFiles(paths...)
		},
		Parse: func(contents [][]byte) (string, error) {
			if f.parses++; !bytes.Equal(contents[0], contents[1]) {
				return "invalid", errors.New("mismatch")
			}
			return string(contents[0]), nil
		},
		OnChange: func(value string, err error) { f.reports = append(f.reports, fmt.Sprint(value, " ", err)) },
	}
}

func (f *fixture) open(interval time.Duration) *Value[string] {
	f.t.Helper()
	v, err := Open(f.config(interval))
	f.must(err)
	return v
}

// expect advances the clock by a second and checks the value.
func (f *fixture) expect(v *Value[string], want string) {
	f.t.Helper()
	f.now = f.now.Add(time.Second)
	if got := v.Get(); got != want {
		f.t.Errorf("got %q, want %q", got, want)
	}
}

func (f *fixture) expectReports(want ...string) {
	f.t.Helper()
	if diff := cmp.Diff(f.reports, want); diff != "" {
		f.t.Errorf("reports (-got +want):\n%s", diff)
	}
}

func forEachInterval(t *testing.T, test func(f *fixture, interval time.Duration)) {
	for _, interval := range []time.Duration{0, time.Second} {
		t.Run(interval.String(), func(t *testing.T) { test(newFixture(t), interval) })
	}
}

func TestPairReplacedOneFileAtATime(t *testing.T) {
	forEachInterval(t, func(f *fixture, interval time.Duration) {
		v := f.open(interval)
		for _, content := range []string{"second", "the third"} {
			f.write(content, "crt")
			f.expect(v, "one")
			f.expect(v, "one")
		}
		if v.Err() == nil {
			f.t.Error("no error for a mismatched pair")
		}
		f.write("the third", "key")
		f.expect(v, "the third")
		f.must(v.Err())
		f.expectReports("one mismatch", "one mismatch", "the third <nil>")
	})
}

// The new files have the size and modification time of the old ones.
func TestSymlinkSwap(t *testing.T) {
	forEachInterval(t, func(f *fixture, interval time.Duration) {
		mount := func(version string) {
			f.must(os.Mkdir(f.path(version), 0o700))
			f.write(version, version+"/crt", version+"/key")
			f.must(os.Symlink(version, f.path("..tmp")))
			f.must(os.Rename(f.path("..tmp"), f.path("..data")))
		}
		mount("v1")
		for _, name := range []string{"crt", "key"} {
			f.must(os.Remove(f.path(name)))
			f.must(os.Symlink("..data/"+name, f.path(name)))
		}
		v := f.open(interval)
		f.expect(v, "v1")
		mount("v2")
		f.expect(v, "v2")
	})
}

func TestRewriteWithinOneClockTick(t *testing.T) {
	f := newFixture(t)
	v := f.open(time.Second)
	f.mtime = f.now.Add(time.Second)
	f.write("bad", "crt")
	f.expect(v, "one")
	f.write("two", "crt", "key")
	f.expect(v, "two")
	f.write("six", "crt", "key")
	f.expect(v, "six")
	// Once the modification time is old, the files are no longer read.
	f.reads = 0
	for range 6 {
		f.expect(v, "six")
	}
	if f.reads != 1 {
		t.Errorf("%d reads of unchanged files, want 1", f.reads)
	}
	f.expectReports("one mismatch", "two <nil>", "six <nil>")
}

func TestSameContentKeepsTheValue(t *testing.T) {
	forEachInterval(t, func(f *fixture, interval time.Duration) {
		v := f.open(interval)
		f.write("\ufeffone", "crt")
		f.expect(v, "one")
		f.expectReports()
		f.must(os.Remove(f.path("key")))
		f.expect(v, "one")
		if !errors.Is(v.Err(), fs.ErrNotExist) {
			f.t.Errorf("got %v for a missing file", v.Err())
		}
		f.write("one", "key")
		f.expect(v, "one")
		if f.parses != 1 || len(f.reports) != 2 || f.reports[1] != "one <nil>" {
			f.t.Errorf("%d parses, reports %q", f.parses, f.reports)
		}
	})
}

func TestFailedReadIsRetriedWithoutAChange(t *testing.T) {
	f := newFixture(t)
	v := f.open(time.Second)
	f.write("second", "crt", "key")
	f.readErr = errors.New("too many open files")
	f.expect(v, "one")
	f.expect(v, "one")
	f.readErr = nil
	f.expect(v, "second")
	f.expectReports("one too many open files", "second <nil>")
}

func TestInterval(t *testing.T) {
	f := newFixture(t)
	v := f.open(2 * time.Second)
	f.write("second", "crt", "key")
	f.expect(v, "one")
	f.expect(v, "second")
	f.write("after a clock step", "crt", "key")
	f.now = f.now.Add(-time.Minute)
	f.expect(v, "after a clock step")
	f.write("forced", "crt", "key")
	f.must(v.Reload())
	f.expect(v, "forced")
}

func TestFirstLoadFails(t *testing.T) {
	forEachInterval(t, func(f *fixture, interval time.Duration) {
		f.must(os.Remove(f.path("key")))
		if _, err := Open(f.config(interval)); !errors.Is(err, fs.ErrNotExist) {
			f.t.Errorf("got %v for a missing file", err)
		}
		v := New(f.config(interval))
		f.expect(v, "")
		f.write("one", "key")
		f.expect(v, "one")
		f.expectReports()
	})
}

func TestGetDoesNotWaitForAnotherCheck(t *testing.T) {
	f := newFixture(t)
	cfg := f.config(time.Second)
	reporting, resume := make(chan struct{}), make(chan struct{})
	cfg.OnChange = func(string, error) { close(reporting); <-resume }
	v, err := Open(cfg)
	f.must(err)
	f.write("second", "crt")
	f.now = f.now.Add(time.Second)
	var wg sync.WaitGroup
	wg.Go(func() { v.Get() })
	<-reporting
	f.expect(v, "one")
	close(resume)
	wg.Wait()
}
