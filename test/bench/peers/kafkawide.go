package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	widePartitions = 100 // of each topic
	wideBacklog    = 10  // records in each partition when the consumer starts
	wideRate       = 100 // records per second in the paced phase
	// wideSparseRate is the rate of the sparse phase. It is low enough for each record to have its own fetch, even a full one.
	wideSparseRate = 10
)

// wideBench is one group consumer, with default settings, of all partitions of many topics.
type wideBench struct {
	kafkaServer

	names              []string // of the topics
	value              []byte
	producer, consumer *kgo.Client
	next               map[string]*[widePartitions]int64 // expected offsets by topic
	commitRetries      int
	sessions           bool
	traffic            fetchTraffic
}

// fetchTraffic counts a client's Fetch requests, and their bytes in both directions.
type fetchTraffic struct{ requests, bytes atomic.Int64 }

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (t *fetchTraffic) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == kmsg.Fetch.Int16() {
		t.requests.Add(1)
		t.bytes.Add(int64(e.BytesWritten + e.BytesRead))
	}
}

var _ = register("wide-consumer", func(f *flag.FlagSet) scenario {
	felix := f.String("felix", "bin/felix", "path of the felix binary; if empty, Apache Kafka is measured")
	jars := f.String("jars", "bin/kafka/kafka-4", "directory of Apache Kafka's jars, from test/interop/kafka/install.sh")
	sessions := f.Bool("sessions", true, "whether the consumer uses fetch sessions")
	topics := f.Int("topics", 50, "number of topics, each with 100 partitions")
	return func(ctx context.Context, o options) (metrics, error) {
		if *topics < 1 {
			return nil, errors.New("--topics must be positive")
		}
		if err := os.Unsetenv("GOGC"); err != nil { // Felix would inherit it
			return nil, err
		}
		b := wideBench{sessions: *sessions, value: o.payload(), next: map[string]*[widePartitions]int64{}}
		defer b.stop()
		if err := b.start(ctx, o.dir, *felix, *jars); err != nil {
			return nil, err
		}
		for range *topics {
			t := b.newTopic()
			if err := t.create(ctx, widePartitions, 1, false); err != nil {
				return nil, err
			}
			b.names, b.next[t.name] = append(b.names, t.name), new([widePartitions]int64)
		}
		return b.run(ctx, o.duration)
	}
})

func (b *wideBench) run(ctx context.Context, duration time.Duration) (_ metrics, err error) {
	awaitTopics := kgo.UnknownTopicRetries(-1) // Apache Kafka opens the partitions after it has responded to their creation
	if b.producer, err = kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), awaitTopics); err != nil {
		return nil, err
	}
	defer b.producer.Close()
	backlog := len(b.names) * widePartitions * wideBacklog
	if err := b.produce(ctx, backlog, 0); err != nil {
		return nil, err
	}
	before, err := b.usage()
	if err != nil {
		return nil, err
	}
	options := []kgo.Opt{kgo.SeedBrokers(b.addr), kgo.ConsumerGroup("wide"), kgo.ConsumeTopics(b.names...), kgo.WithHooks(&b.traffic)}
	if !b.sessions {
		options = append(options, kgo.DisableFetchSessions())
	}
	if b.consumer, err = kgo.NewClient(options...); err != nil {
		return nil, err
	}
	defer b.consumer.Close()
	m, paced, sparse := metrics{}, int(duration.Seconds()*wideRate), int(duration.Seconds()*wideSparseRate)
	for _, phase := range []struct {
		name    string
		records int
		run     func() error
	}{
		{"backlog", backlog, func() error { return errors.Join(b.consume(ctx, backlog), b.commit(ctx)) }},
		{"idle", 0, func() error { time.Sleep(duration); return nil }}, // the client fetches in the background
		{"paced", paced, func() error { return errors.Join(b.exchange(ctx, paced, wideRate), b.commit(ctx)) }},
		{"sparse", sparse, func() error { return b.exchange(ctx, sparse, wideSparseRate) }},
	} {
		compiling := b.compilerTime()
		runErr := phase.run()
		after, usageErr := b.usage()
		if err := errors.Join(runErr, usageErr); err != nil {
			return nil, fmt.Errorf("%s: %w", phase.name, err)
		}
		cpu, elapsed := (after.CPU - before.CPU).Seconds(), after.At.Sub(before.At).Seconds()
		m[phase.name+".broker_cpu_s"], m[phase.name+".broker_cpu_percent"] = cpu, 100*cpu/elapsed
		m[phase.name+".elapsed_s"], m[phase.name+".broker_rss_bytes"] = elapsed, float64(after.RSS)
		m[phase.name+".broker_compiler_cpu_s"] = (b.compilerTime() - compiling).Seconds()
		m[phase.name+".fetches"] = float64(b.traffic.requests.Swap(0))
		bytes := float64(b.traffic.bytes.Swap(0))
		if records := float64(phase.records); records > 0 {
			m[phase.name+".broker_cpu_us_per_record"], m[phase.name+".fetch_bytes_per_record"] = 1e6*cpu/records, bytes/records
		}
		before = after
	}
	peak, err := peakRSS(b.pid())
	m["broker_peak_rss_bytes"], m["commit_retries"] = float64(peak), float64(b.commitRetries)
	return m, err
}

// exchange produces and consumes records at a rate per second.
func (b *wideBench) exchange(ctx context.Context, records, rate int) error {
	produced := make(chan error)
	go func() { produced <- b.produce(ctx, records, time.Second/time.Duration(rate)) }()
	return errors.Join(b.consume(ctx, records), <-produced)
}

// produce sends records to the partitions in turn, and waits for their acknowledgements.
func (b *wideBench) produce(ctx context.Context, records int, interval time.Duration) error {
	result, start := kgo.AbortingFirstErrPromise(b.producer), time.Now()
	for i := range records {
		time.Sleep(time.Until(start.Add(time.Duration(i) * interval)))
		r := &kgo.Record{Topic: b.names[i%len(b.names)], Partition: int32(i / len(b.names) % widePartitions), Value: b.value}
		b.producer.Produce(ctx, r, result.Promise())
	}
	return result.Err()
}

// consume reads records. It fails on a gap or a duplicate.
func (b *wideBench) consume(ctx context.Context, records int) error {
	for records > 0 {
		wait, cancel := context.WithTimeout(ctx, timeout)
		fetches := b.consumer.PollFetches(wait)
		cancel()
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("%d records are unread: %w", records, err)
		}
		for r := range fetches.RecordsAll() {
			next := &b.next[r.Topic][r.Partition]
			if r.Offset != *next {
				return fmt.Errorf("partition %d of %s: got offset %d, want %d", r.Partition, r.Topic, r.Offset, *next)
			}
			*next++
			records--
		}
	}
	return nil
}

func (b *wideBench) commit(ctx context.Context) error {
	for { // the first commit creates files for each shard, which can outlast one request
		if err := b.consumer.CommitUncommittedOffsets(ctx); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			return err
		}
		b.commitRetries++
	}
}
