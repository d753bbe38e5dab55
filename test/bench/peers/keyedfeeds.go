package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/client"
)

var _ = register("keyed-feeds", func(f *flag.FlagSet) scenario {
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	fanout := f.Int("fanout", 1000, "number of event streams, each with its own key and connection")
	shards := f.Int("shards", 64, "number of shards")
	return func(ctx context.Context, o options) (metrics, error) {
		if *felix == "" || *fanout < 1 || *shards < 1 {
			return nil, errors.New("--felix is required, and --fanout and --shards must be positive")
		}
		if err := os.Unsetenv("GOGC"); err != nil { // Felix would inherit it
			return nil, err
		}
		m := metrics{}
		for _, producer := range []string{"native", "kafka"} {
			b := &feedsBench{sseLoad: sseLoad{options: o, server: sseServer{durableShards: *shards}, received: make([]atomic.Int64, *fanout)}}
			if err := b.run(ctx, *felix, producer, m); err != nil {
				return nil, fmt.Errorf("%s producer: %w", producer, err)
			}
		}
		m["peak_rss_ratio"] = m["kafka.broker_peak_rss_bytes"] / m["native.broker_peak_rss_bytes"]
		return m, nil
	}
})

// feedsBench is a new broker whose event streams each replay one key, and then receive one record a second.
type feedsBench struct{ sseLoad }

func feedKey(i int) []byte { return fmt.Append(nil, "user-", i) }

// run adds the producer's results to m.
func (b *feedsBench) run(ctx context.Context, felix, producer string, m metrics) error {
	var readers sync.WaitGroup
	defer readers.Wait()
	defer b.server.stop()
	if err := b.server.start(ctx, b.dir, felix); err != nil {
		return err
	}
	publish, payload := b.publishNative, fmt.Appendf(nil, "%*s", b.size, sseMarker)
	if producer == "kafka" {
		publish = b.publishKafka
	}
	// The first records have no marker, because connect can consume them.
	if err := publish(ctx, []byte("first")); err != nil {
		return err
	}
	b.query = func(i int) string { return fmt.Sprintf("?from=earliest&key=%s", feedKey(i)) }
	conns, err := b.connect(ctx, len(b.received))
	if err != nil {
		return err
	}
	for i, conn := range conns {
		readers.Go(func() { b.countDeliveries(conn, &b.received[i]) })
	}
	for start := time.Now(); time.Since(start) < b.duration; {
		if err := publish(ctx, payload); err != nil {
			return err
		}
		b.published++
		if err := b.awaitDeliveries(b.published); err != nil {
			return err
		}
		time.Sleep(time.Until(start.Add(time.Duration(b.published) * time.Second)))
	}
	used, usageErr := b.server.usage()
	peak, err := peakRSS(b.server.pid())
	m[producer+".broker_peak_rss_bytes"], m[producer+".broker_cpu_s"] = float64(peak), used.CPU.Seconds()
	return errors.Join(usageErr, err)
}

// publishNative writes every key once with the Go client.
func (b *feedsBench) publishNative(ctx context.Context, payload []byte) error {
	c, err := b.server.connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // Flush reports the errors of publishes
	p, err := c.NewPublisher(keyedStream, client.PublisherConfig{})
	for i := 0; err == nil && i < len(b.received); i++ {
		_, err = p.Publish(ctx, client.Message{Key: feedKey(i), Payload: payload})
	}
	if err != nil {
		return err
	}
	return p.Flush(ctx)
}

// publishKafka writes every key once with franz-go, whose default partitioner is the Java client's.
func (b *feedsBench) publishKafka(ctx context.Context, payload []byte) error {
	s := &b.server
	c, err := kgo.NewClient(kgo.SeedBrokers(s.kafkaAddr), kgo.DialTLSConfig(s.tls), kgo.SASL(plain.Auth{User: "b", Pass: s.token}.AsMechanism()))
	if err != nil {
		return err
	}
	defer c.Close()
	records := make([]*kgo.Record, len(b.received))
	for i := range records {
		records[i] = &kgo.Record{Topic: keyedStream.Name, Key: feedKey(i), Value: payload}
	}
	return c.ProduceSync(ctx, records...).FirstErr()
}
