package stream

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/readcache"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/testkit"
)

func liveHeapBytes() float64 {
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkLastRecordsOfKey reads the last 20 records of a key from a log of 1 KiB records with up to a million keys.
// The key "rare/1" has 20 records spread over the whole log, and "absent" has none.
func BenchmarkLastRecordsOfKey(b *testing.B) {
	for _, mib := range []int{200, 2048} {
		b.Run(fmt.Sprint(mib, "MiB"), func(b *testing.B) {
			cfg := seglog.Config{Dir: b.TempDir(), Fsync: seglog.FsyncManual, ReadCache: readcache.New(nil)}
			log, _, err := seglog.Open(cfg)
			testkit.Must(b, err)
			total, payload, keys := mib<<10, make([]byte, 1000), make([]string, 16)
			for base := 0; base < total; base += len(keys) {
				for i := range keys {
					if keys[i] = fmt.Sprint("user/", (base+i)%1_000_000); (base+i)%(total/20) == 100 {
						keys[i] = "rare/1"
					}
				}
				testkit.Must(b, log.Append([]seglog.Record{historyBatch(uint64(base), payload, keys...)}))
			}
			testkit.Must(b, log.Close())
			shard, err := Open(Config{}, func(Hooks) (Log, error) {
				log, _, err = seglog.Open(cfg)
				return Segments(log), err
			})
			testkit.Must(b, err)
			defer func() { testkit.Must(b, errors.Join(shard.Close(b.Context(), EndShutdown), shard.CloseLog())) }()

			before, start := liveHeapBytes(), time.Now()
			for !log.FindKeys(historyQuery("", "rare/1"), 0, log.Next(), true).Indexed {
				time.Sleep(10 * time.Millisecond)
			}
			took := time.Since(start)
			time.Sleep(time.Second) // lets the last merge finish
			heap := liveHeapBytes() - before
			files, err := filepath.Glob(filepath.Join(cfg.Dir, "*.keys.tmp"))
			testkit.Must(b, err)
			var size int64
			for _, file := range files {
				info, err := os.Stat(file)
				testkit.Must(b, err)
				size += info.Size()
			}
			for _, c := range []struct {
				name string
				q    *seglog.KeyQuery
				want int
			}{
				{"rare", historyQuery("", "rare/1"), 20},
				{"absent", historyQuery("", "absent"), 0},
				{"indexedPrefix", historyQuery("rare/"), 20},
				{"scannedPrefix", historyQuery("rar"), 20},
			} {
				b.Run(c.name, func(b *testing.B) {
					for b.Loop() {
						from, _, err := shard.OffsetOfLastMatches(b.Context(), c.q, 20, shard.Mark())
						testkit.Must(b, err)
						if got, _ := readMatches(b, MatchingReader(Segments(log).Reader(from), c.q), from, log.Next(), 256<<10, nil); len(got) != c.want {
							b.Fatalf("read %d records, want %d", len(got), c.want)
						}
					}
					b.ReportMetric(took.Seconds(), "build-s")
					b.ReportMetric(heap/1024, "heap-KiB")
					b.ReportMetric(float64(size)/(1<<20), "index-MiB")
				})
			}
		})
	}
}
