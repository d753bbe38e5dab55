package stream

import (
	"io/fs"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// readCountingFS counts the bytes that are read from its files.
type readCountingFS struct {
	vfs.FS
	bytes atomic.Int64
}

func (c *readCountingFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	return readCountingFile{f, &c.bytes}, err
}

type readCountingFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (f readCountingFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	f.bytes.Add(int64(n))
	return n, err
}

func TestReadsBetweenControlRecordsAreProportionalToTheRecords(t *testing.T) {
	const count, maxBytesPerRecord = 500, 4096
	for source, ringBytes := range map[string]int64{"log": 1, "ring": 64 << 20} {
		t.Run(source, func(t *testing.T) {
			disk := &readCountingFS{FS: faultfs.New(1)}
			s, err := Open(Config{}, func(h Hooks) (Log, error) {
				l, _, err := seglog.Open(seglog.Config{FS: disk, Dir: "/log", SegmentBytes: 1 << 20, Committed: h.Committed})
				testkit.Must(t, err)
				t.Cleanup(func() { testkit.Must(t, l.Close()) })
				return Segments(l), nil
			})
			testkit.Must(t, err)
			defer closeShard(t, s, EndShutdown)
			done := make(chan Result, 1)
			for range count {
				mustPublish(t, s, strings.Repeat("x", 100))
				s.StartGeneration([]byte("g"), func(r Result) { done <- r })
				<-done
			}
			s.TrimRing(ringBytes)
			disk.bytes.Store(0)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			records, _, err := s.Read(t.Context(), ReadOptions{})
			runtime.ReadMemStats(&after)
			if err != nil || len(records) != count {
				t.Fatalf("Read returned %d records and the error %v, want %d records", len(records), err, count)
			}
			read := disk.bytes.Load()
			allocated := int64(after.TotalAlloc - before.TotalAlloc)
			for cost, got := range map[string]int64{"file reads": read, "the ring": s.RingBytes(), "allocations": allocated} {
				if got > count*maxBytesPerRecord {
					t.Errorf("%s took %d bytes for each record, want at most %d", cost, got/count, maxBytesPerRecord)
				}
			}
		})
	}
}
