package seglog

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/readcache"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func keyedRecord(base uint64, key string) Record {
	r := wire.RecordsOf(make([]byte, 100))
	r.Meta = r.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte(key)})
	return Record{Kind: KindEvents, Base: base, Count: 1, Frame: wire.AppendOffsetFrame(nil, base, r)}
}

func TestKeyIndexIsBuiltOnDemandAndFollowsTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		reserved, allow := int64(0), false
		cfg := Config{FS: d.fs, Dir: diskDir, SegmentBytes: 4 << 10, IndexEvery: 64, Fsync: FsyncManual}
		cfg.ReserveKeyIndexer = func(n int64) (func(), bool) {
			if allow {
				reserved += n
			}
			return func() { reserved -= n }, allow
		}
		l, _ := mustOpen(t, cfg)
		var want []uint64
		grow := func() {
			for i := range 200 {
				if i%50 == 0 {
					want = append(want, l.Next())
				}
				mustAppend(t, l, keyedRecord(l.Next(), fmt.Sprint(i%50)))
			}
			synctest.Wait()
		}
		files := func() int {
			synctest.Wait()
			ls, err := listDir(d.fs, diskDir)
			if err != nil {
				t.Fatal(err)
			}
			return len(ls.keyRuns)
		}
		q := &KeyQuery{Keys: [][]byte{[]byte("0")}}
		grow()
		if l.FindKeys(q, 0, l.Next(), false).Indexed || files() != 0 {
			t.Error("an index was built without a reservation")
		}
		mustClose(t, l)
		l, _ = mustOpen(t, cfg)
		allow = true
		if grow(); files() != 0 {
			t.Error("an index was built without a query")
		}
		l.FindKeys(q, 0, l.Next(), false)
		mustAppend(t, l, GapRecord(l.Next(), ResumeOffset(time.Unix(1_800_000_000, 0), l.Next()), 0))
		grow()
		mustClose(t, l)
		l, _ = mustOpen(t, cfg)
		defer func() { mustClose(t, l) }()
		grow() // rolls, which extend an existing index without a query
		var got []uint64
		for from := uint64(0); from <= want[len(want)-1]; {
			r := l.FindKeys(q, from, l.Next(), false)
			if !r.Indexed {
				t.Fatalf("not indexed: %+v", r)
			}
			got, from = append(got, r.Candidates...), r.To
		}
		if n := files(); !slices.Equal(got, want) || n > 10 || reserved != 0 {
			t.Errorf("found %v, want %v; %d files, %d bytes still reserved", got, want, n, reserved)
		}
		if err := l.Reset(0); err != nil || files() != 0 {
			t.Errorf("%d files after Reset: %v", files(), err)
		}
	})
}

func TestKeyIndexShrinksAfterATrim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{FS: newDisk(t).fs, Dir: diskDir, SegmentBytes: 4 << 10, IndexEvery: 64, Fsync: FsyncManual}
		l, _ := mustOpen(t, cfg)
		defer func() { mustClose(t, l) }()
		for i := range uint64(1000) {
			mustAppend(t, l, keyedRecord(i, fmt.Sprint(i%50)))
		}
		q := &KeyQuery{Keys: [][]byte{[]byte("7")}}
		l.FindKeys(q, 0, l.Next(), false)
		synctest.Wait()
		before := l.keys.bytes()
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
		if _, err := l.TrimTo(900); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := l.keys.bytes(); got > before/3 {
			t.Errorf("index after trimming 90%% of the log: got %d bytes, want at most %d", got, before/3)
		}
		if got, want := l.FindKeys(q, 900, l.Next(), false), []uint64{907, 957}; !slices.Equal(got.Candidates, want) {
			t.Errorf("FindKeys after the trim: got %+v, want %v", got, want)
		}
	})
}

func FuzzKeyRun(f *testing.F) {
	path := filepath.Join(f.TempDir(), "run")
	file, err := vfs.OS.OpenFile(path, os.O_RDWR|os.O_CREATE, filePerm)
	if err != nil {
		f.Fatal(err)
	}
	w := keyRunWriter{run: &keyRun{from: 10, to: 310}, f: file}
	w.run.setSeed(testIncarnation)
	for i := range uint64(300) {
		w.add(i/3<<32 | i)
	}
	if err := w.finish(testIncarnation); err != nil || file.Close() != nil {
		f.Fatal(err)
	}
	f.Add(mustRead(f, path), uint8(85), false)
	f.Add(mustRead(f, path)[:2200], uint8(99), true)
	f.Fuzz(func(t *testing.T, b []byte, hash uint8, backward bool) {
		run, err := parseKeyRun(bytes.NewReader(b), testIncarnation)
		if err != nil {
			return
		}
		l := &Log{fs: vfs.OS, cfg: Config{Dir: t.TempDir(), ReadCache: readcache.New(nil)}}
		testkit.Must(t, os.WriteFile(l.keyRunPath(run), b, filePerm))
		r := keyRunSearch{log: l, run: run}
		defer r.close()
		got := r.find(nil, uint64(hash%100)<<32, run.from, run.to, backward, maxKeyCandidates)
		slices.Sort(got)
		if first := 10 + 3*uint64(hash%100); r.err == nil && !slices.Equal(got, []uint64{first, first + 1, first + 2}) {
			t.Errorf("hash %d: found %v without an error", hash%100, got)
		}
	})
}

// BenchmarkAppendKeyed appends to a log that is never read by key, and to a log whose key index is maintained.
func BenchmarkAppendKeyed(b *testing.B) {
	for _, queried := range []bool{false, true} {
		b.Run(fmt.Sprint("queried=", queried), func(b *testing.B) {
			l, _ := mustOpen(b, Config{Dir: b.TempDir(), Fsync: FsyncManual})
			defer func() { mustClose(b, l) }()
			if queried {
				l.FindKeys(&KeyQuery{}, 0, 1, false)
			}
			records := make([]Record, 64)
			for b.Loop() {
				for i := range records {
					offset := l.Next() + uint64(i)
					records[i] = keyedRecord(offset, fmt.Sprint(offset%1_000_000))
				}
				mustAppend(b, l, records...)
			}
		})
	}
}
