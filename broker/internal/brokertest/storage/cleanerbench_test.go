package storage

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

var compactionRecords = flag.Int("compaction-records", 0, "records in the largest case of each compaction benchmark")

// cleanerBench is a cluster of one broker with the stream s. Each benchmark runs once, whatever b.N is.
type cleanerBench struct {
	*testing.B

	broker    *broker.Broker
	publisher *client.Publisher
}

func newCleanerBench(b *testing.B, durability string, change func(*broker.Config)) cleanerBench {
	b.Helper()
	if *compactionRecords < 100 {
		b.Skip("takes minutes; run it with -compaction-records 10000000")
	}
	brokers, c := brokertest.StartRealBrokersWith(b, change, "a")
	_, _, err := brokers["a"].Admin().CreateStream(b.Context(), admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability}, "")
	testkit.Must(b, err)
	p, err := c.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{})
	testkit.Must(b, err)
	b.ReportMetric(0, "ns/op")
	return cleanerBench{b, brokers["a"], p}
}

func (b cleanerBench) enable() {
	_, err := b.broker.Admin().UpdateStream(b.Context(), brokertest.Named("s"), admin.StreamChange{Compaction: &admin.Compaction{Enabled: true}})
	testkit.Must(b, err)
}

// publish stores records of 100 bytes, and waits until they are acknowledged.
func (b cleanerBench) publish(records int, key func(i int) int) {
	payload := make([]byte, 100)
	for i := range records {
		if _, err := b.publisher.Publish(b.Context(), client.Message{Key: fmt.Appendf(nil, "%08d", key(i)), Payload: payload}); err != nil {
			b.Fatal(err)
		}
	}
	testkit.Must(b, b.publisher.Flush(b.Context()))
}

func (b cleanerBench) status() compaction.Status {
	return brokertest.CleanedShard(b.broker).Cleaning().Status()
}

func (b cleanerBench) awaitPasses() {
	ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
	defer cancel()
	testkit.Must(b, testkit.Poll(ctx, 10*time.Millisecond, func(context.Context) error {
		if s := b.status(); s.Running || s.Before == 0 || s.Cleaned < s.Before {
			return fmt.Errorf("wait for the cleaner: got %+v, want a finished pass", s)
		}
		return nil
	}))
}

// BenchmarkCompactionSettledSize reports the size of a shard after about 10 and 100 updates of each key, in random order.
// The size of its files includes preallocated space.
func BenchmarkCompactionSettledSize(b *testing.B) {
	for _, updates := range []int{*compactionRecords / 10, *compactionRecords} {
		b.Run(fmt.Sprint("updates=", updates), func(b *testing.B) {
			c, rng := newCleanerBench(b, "Quorum", func(*broker.Config) {}), testkit.Rand(b)
			c.enable()
			c.publish(updates, func(int) int { return rng.IntN(*compactionRecords / 100) })
			c.awaitPasses()
			time.Sleep(45 * time.Second) // the cleaner decides once more after the shard has become quiet
			c.awaitPasses()
			var files int64
			testkit.Must(b, filepath.Walk(filepath.Join(brokertest.ConfigOf(c.broker).DataDir, datadir.StreamsDir), func(_ string, info fs.FileInfo, err error) error {
				if err == nil && !info.IsDir() {
					files += info.Size()
				}
				return err
			}))
			b.ReportMetric(float64(brokertest.CleanedShard(c.broker).Info().LogBytes)/(1<<20), "log-MiB")
			b.ReportMetric(float64(files)/(1<<20), "files-MiB")
			b.ReportMetric(float64(c.status().Passes), "passes")
		})
	}
}

// BenchmarkCompactionDistinctKeys compacts distinct keys, a tenth of them updated, with a memory limit of 512 MiB. The peak
// memory is that of the whole process, so run it alone. It needs Linux.
func BenchmarkCompactionDistinctKeys(b *testing.B) {
	keys, c := *compactionRecords, newCleanerBench(b, "Quorum", brokertest.WithMemory(512<<20))
	if limit, ok := brokertest.ConfigOf(c.broker).GoMemoryLimit(); ok {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	}
	c.publish(keys, func(i int) int { return i })
	c.publish(keys/10, func(i int) int { return 10 * i })
	c.enable()
	testkit.Eventually(b, "the cleaner starts", func() bool { return c.status().Before > 0 })
	began := time.Now()
	c.awaitPasses()
	b.ReportMetric(time.Since(began).Seconds(), "cleaning-s")
	b.ReportMetric(float64(c.status().Passes), "passes")
	b.ReportMetric(float64(c.status().RemovedBytes)/(1<<20), "removed-MiB")
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		b.Skipf("the kernel does not report peak memory: %v", err)
	}
	var peakKiB float64
	_, value, _ := strings.Cut(string(text), "\nVmHWM:")
	_, err = fmt.Sscan(value, &peakKiB)
	testkit.Must(b, err)
	b.ReportMetric(peakKiB/1024, "peak-rss-MiB")
}

// BenchmarkCompactionPublishLatency compares consecutive publishes before and during the compaction of their shard.
func BenchmarkCompactionPublishLatency(b *testing.B) {
	for _, durability := range []string{"Durable", "Quorum"} {
		b.Run(durability, func(b *testing.B) {
			c, rng := newCleanerBench(b, durability, func(*broker.Config) {}), testkit.Rand(b)
			key := func(int) int { return rng.IntN(*compactionRecords / 10) }
			// p99 publishes until done returns true.
			p99 := func(done func() bool) (ms float64, samples int) {
				var all []float64
				for more := true; more; more = !done() {
					time.Sleep(time.Millisecond)
					began := time.Now()
					c.publish(1, key)
					all = append(all, time.Since(began).Seconds()*1000)
				}
				slices.Sort(all)
				return all[len(all)*99/100], len(all)
			}
			c.publish(*compactionRecords, key)
			testkit.Must(b, brokertest.CleanedShard(c.broker).Segments.Sync())
			began := time.Now()
			without, _ := p99(func() bool { return time.Since(began) > 10*time.Second })
			c.enable()
			testkit.Eventually(b, "the cleaner starts", func() bool { return c.status().Before > 0 })
			with, samples := p99(func() bool { s := c.status(); return s.Cleaned >= s.Before || s.Stalled })
			c.awaitPasses()
			b.ReportMetric(without, "p99-idle-ms")
			b.ReportMetric(with, "p99-cleaning-ms")
			b.ReportMetric(with/without, "p99-ratio")
			b.ReportMetric(float64(samples), "samples")
		})
	}
}
