package storage

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// BenchmarkWriteAmplification reports the bytes that one replica writes to disk for each byte published to a Quorum
// stream, while a few keys of a cache in the same Raft group change. Each case runs once, for about 90 s. It needs Linux,
// and 3 GiB in a temporary directory that is not in memory.
func BenchmarkWriteAmplification(b *testing.B) {
	for _, cacheMiB := range []int{0, 50, 200} {
		b.Run(fmt.Sprintf("cache=%dMiB", cacheMiB), func(b *testing.B) { measureAmplification(b, cacheMiB) })
	}
}

func measureAmplification(b *testing.B, cacheMiB int) {
	b.Helper()
	const publishedMiB, mibPerSecond, recordBytes = 1280, 16, 1 << 10
	ctx := b.Context()
	brokers, c := brokertest.StartRealBrokers(b, "a")
	cache := admin.CacheSpec{CacheName: brokertest.Named("c").CacheName(), Durability: "Quorum", Limits: admin.CacheLimits{MaxBytes: 256 << 20}}
	for _, spec := range []admin.StreamSpec{{Name: brokertest.Named("s"), Durability: "Quorum"}, cache.Entry()} {
		_, _, err := brokers["a"].Admin().CreateStream(ctx, spec, "")
		testkit.Must(b, err)
	}
	put := func(key string, bytes int) {
		_, err := c.Cache("default", "c").Put(ctx, key, make([]byte, bytes), 0)
		testkit.Must(b, err)
	}
	for key := range 4 * cacheMiB {
		put(fmt.Sprint("large", key), 256<<10)
	}
	testkit.Must(b, parts.Of(brokers["a"]).RaftNode.Group(1).Snapshot(ctx))
	p, err := c.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{})
	testkit.Must(b, err)
	written, snapshots := diskBytesWritten(b), snapshotsTaken(b, brokers["a"])
	pace, payload := time.NewTicker(time.Second/mibPerSecond), make([]byte, recordBytes)
	defer pace.Stop()
	for i := range publishedMiB {
		<-pace.C
		for range (1 << 20) / recordBytes {
			_, err := p.Publish(ctx, client.Message{Payload: payload})
			testkit.Must(b, err)
		}
		put(strconv.Itoa(i%4), 1)
	}
	testkit.Must(b, p.Flush(ctx))
	b.ReportMetric(0, "ns/op")
	b.ReportMetric((diskBytesWritten(b)-written)/(publishedMiB<<20), "written/published")
	b.ReportMetric(snapshotsTaken(b, brokers["a"])-snapshots, "snapshots")
}

// diskBytesWritten returns the bytes that this process has caused to be sent to storage.
func diskBytesWritten(b *testing.B) (bytes float64) {
	b.Helper()
	text, err := os.ReadFile("/proc/self/io")
	if err != nil {
		b.Skipf("the kernel does not report disk writes: %v", err)
	}
	_, value, _ := strings.Cut(string(text), "\nwrite_bytes:")
	_, err = fmt.Sscan(value, &bytes)
	testkit.Must(b, err)
	return bytes
}

func snapshotsTaken(b *testing.B, at *broker.Broker) (n float64) {
	b.Helper()
	families, err := parts.Of(at).Metrics.Gather()
	testkit.Must(b, err)
	for _, f := range families {
		if f.GetName() == "felix_quorum_snapshots_total" {
			n += f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return n
}
