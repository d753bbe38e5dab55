package main

import (
	"context"
	"errors"
	"flag"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// The consume scenario fills a stream and drains it with a durable pull consumer that acknowledges each record asynchronously.
var _ = register("consume", func(f *flag.FlagSet) scenario {
	volume := f.Int("volume", 32<<20, "bytes to store and consume")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		// A single server would sync every record while the stream is filled, which is slow and not measured. Fill it
		// without fsync, and then restart it with fsync.
		o.noSync = o.replicas == 1
		srv, err := startJetStream(ctx, o)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, srv.stop()) }()
		records, err := srv.fillStream(ctx, o, *volume)
		if err == nil && o.noSync {
			_, err = srv.sendRequest(request{Restart: true, SyncAlways: true})
		}
		if err != nil {
			return nil, err
		}
		consumer, err := srv.createConsumer(ctx)
		if err != nil {
			return nil, err
		}
		return srv.measure(request{}, func() (int, error) { return records, drainConsumer(ctx, consumer, records) })
	}
})

// createConsumer creates a consumer with Felix's limit on unacknowledged records, and connects to its leader.
func (d *deployment) createConsumer(ctx context.Context) (jetstream.Consumer, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	js, err := d.connectJetStream()
	if err != nil {
		return nil, err
	}
	cfg := jetstream.ConsumerConfig{Durable: "bench", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 10_000}
	consumer, err := js.CreateConsumer(ctx, streamName, cfg)
	if err != nil || len(d.processes) == 1 {
		return consumer, err
	}
	d.addr = consumer.CachedInfo().Cluster.Leader
	if js, err = d.connectJetStream(); err != nil {
		return nil, err
	}
	return js.Consumer(ctx, streamName, cfg.Durable)
}

// drainConsumer consumes until the server reports all records as acknowledged. Its prefetch matches Felix's client.
func drainConsumer(ctx context.Context, consumer jetstream.Consumer, records int) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	received, all := 0, make(chan struct{})
	running, err := consumer.Consume(func(m jetstream.Msg) {
		_ = m.Ack() // a failed ack stops the acknowledgement floor from advancing, which the check below detects
		if received++; received == records {
			close(all)
		}
	}, jetstream.PullMaxMessages(3000))
	if err != nil {
		return err
	}
	defer running.Stop()
	select {
	case <-all:
	case <-ctx.Done():
	}
	for ; ; time.Sleep(time.Millisecond) {
		if info, err := consumer.Info(ctx); err != nil || info.AckFloor.Stream == uint64(records) {
			return err
		}
	}
}
