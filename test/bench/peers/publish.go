package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync/atomic"
)

var _ = register("publish", func(f *flag.FlagSet) scenario {
	publishers := f.Uint("publishers", 64, "publishers on one connection, each with one record in flight")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		srv, err := startJetStream(ctx, o)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, srv.stop()) }()
		js, stream, err := srv.createStream(ctx)
		if err != nil {
			return nil, err
		}
		var sent atomic.Uint64
		payload := o.payload()
		m, err := closedLoop(o, srv, int(*publishers), func(int) error {
			sent.Add(1)
			ack, err := js.PublishAsync(subject, payload)
			if err == nil {
				select {
				case <-ack.Ok():
				case err = <-ack.Err():
				}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		info, err := stream.Info(ctx)
		if err == nil && info.State.Msgs != sent.Load() {
			err = fmt.Errorf("the stream has %d of %d acknowledged records", info.State.Msgs, sent.Load())
		}
		return m, err
	}
})
