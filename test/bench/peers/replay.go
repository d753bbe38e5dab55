package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// The replay scenario fills a stream, restarts the server to empty its caches, and reads the stream from the start.
var _ = register("replay", func(f *flag.FlagSet) scenario {
	volume := f.Int("volume", 64<<20, "bytes to store and replay")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		o.noSync = true // skip fsync, because filling the stream is not measured
		srv, err := startJetStream(ctx, o)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, srv.stop()) }()
		records, err := srv.fillStream(ctx, o, *volume)
		if err != nil {
			return nil, err
		}
		l := &fanoutLoad{options: o, fanout: 1, useJetStream: true}
		return srv.measure(request{Restart: true}, func() (int, error) {
			if err := l.subscribe(srv); err != nil {
				return 0, err
			}
			return records, l.awaitDeliveries(int64(records))
		})
	}
})

// fillStream creates the stream, publishes slightly more than volume bytes and returns the number of records.
func (d *deployment) fillStream(ctx context.Context, o options, volume int) (int, error) {
	js, _, err := d.createStream(ctx)
	if err != nil {
		return 0, err
	}
	records, payload := volume/o.size+1, o.payload()
	for range records {
		if _, err := js.PublishAsync(subject, payload, jetstream.WithStallWait(timeout)); err != nil {
			return 0, err
		}
	}
	select {
	case <-js.PublishAsyncComplete():
		return records, nil
	case <-time.After(timeout):
		return 0, fmt.Errorf("%d publishes were not acknowledged within %v", js.PublishAsyncPending(), timeout)
	}
}
