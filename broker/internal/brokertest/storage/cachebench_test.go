package storage

import (
	"context"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/internal/state/cache"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/testkit"
)

// BenchmarkCacheOverwrites reports what a broker with default settings retains after many
// overwrites of 1,000 keys. Quorum uses a cluster of one broker. It runs once, whatever b.N is.
func BenchmarkCacheOverwrites(b *testing.B) {
	for _, durability := range []string{"Durable", "Quorum"} {
		for _, writes := range []int{100_000, 1_000_000} {
			b.Run(durability+"/"+strconv.Itoa(writes), func(b *testing.B) { measureOverwrites(b, durability, writes) })
		}
	}
}

func measureOverwrites(b *testing.B, durability string, writes int) {
	b.Helper()
	const keys, restarts = 1000, 5
	ctx, cfg := b.Context(), brokertest.DevConfig(b.TempDir())
	if durability == "Quorum" {
		dir := b.TempDir()
		ca, paths := filepath.Join(dir, "ca"), pki.In(dir)
		testkit.Must(b, pki.CreateCA(ca, time.Now()))
		testkit.Must(b, pki.Issue(ca, dir, "a", time.Now()))
		cfg.NodeID, cfg.Listen = "a", testkit.FreeAddr(b)
		cfg.Advertise = cfg.Listen
		cfg.Cluster = &broker.Cluster{Listen: testkit.FreeAddr(b), Groups: brokertest.DataGroups, CAFile: paths.CA, CertFile: paths.Cert, KeyFile: paths.Key}
		cfg.Cluster.Heartbeat = broker.Duration(time.Second) // affects the restart time
	}
	cfg.Streams = broker.StreamDefaults{}
	started, err := broker.Start(ctx, cfg)
	testkit.Must(b, err)
	entry, _, err := started.Admin().CreateStream(ctx, brokertest.CacheSpec("c", durability, 1), "")
	testkit.Must(b, err)
	shard := servedCacheShard(b, started)
	var g errgroup.Group
	start := time.Now()
	for key := range keys {
		g.Go(func() error { return overwrite(ctx, shard, strconv.Itoa(key), writes/keys) })
	}
	testkit.Must(b, g.Wait())
	b.ReportMetric(float64(writes)/time.Since(start).Seconds(), "puts/s")
	testkit.Eventually(b, "compaction", func() bool { return shard.Info().LogBytes <= entry.Spec.Cache.HistoryBytes })
	b.ReportMetric(0, "ns/op")
	reportFootprint(b, cfg.DataDir)

	var times []float64
	for range restarts {
		testkit.Must(b, started.Shutdown(ctx))
		began := time.Now()
		started, err = broker.Start(ctx, cfg)
		testkit.Must(b, err)
		if n, _ := cache.Usage(servedCacheShard(b, started).Tables()); n != keys {
			b.Errorf("%d keys after a restart", n)
		}
		times = append(times, time.Since(began).Seconds()*1000)
	}
	b.ReportMetric(times[0], "first-restart-ms")
	slices.Sort(times)
	b.ReportMetric(times[restarts/2], "median-restart-ms")
	testkit.Must(b, started.Shutdown(ctx))
}

func servedCacheShard(b *testing.B, started *broker.Broker) (shard *stream.Shard) {
	b.Helper()
	testkit.Eventually(b, "the cache is served", func() bool {
		for shard = range parts.Of(started).Streams.CacheShards {
			if _, err := shard.ReadState(b.Context()); err == nil {
				return true
			}
		}
		return false
	})
	return shard
}

func overwrite(ctx context.Context, shard *stream.Shard, key string, times int) (err error) {
	w := cache.Write{Op: cache.Put, Key: key, Value: make([]byte, 256)}
	for ; times > 0 && err == nil; times-- {
		_, err = w.Execute(ctx, shard, 1<<20)
	}
	return err
}

// reportFootprint omits the disk reserve, whose size is constant.
func reportFootprint(b *testing.B, dir string) {
	b.Helper()
	var total, wal int64
	testkit.Must(b, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Name() != datadir.ReserveFile { // an error is a file that was just removed
			total += info.Size()
			if strings.HasPrefix(path, filepath.Join(dir, datadir.WALDir)) {
				wal += info.Size()
			}
		}
		return nil
	}))
	runtime.GC()
	runtime.GC() // the second one empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(total)/(1<<20), "disk-MiB")
	b.ReportMetric(float64(wal)/(1<<20), "of-which-wal-MiB")
	b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "heap-MiB")
}
