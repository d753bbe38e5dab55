package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsTable is a JetStream key-value bucket with the default settings: file storage, and one value for each key.
type natsTable struct {
	natsSubjects
	js      jetstream.JetStream
	failure atomic.Pointer[error] // of a put
	slow    sync.Map              // the subscriptions that have dropped messages
}

func (s *natsTable) start(ctx context.Context, o options) (err error) {
	o.noSync, o.replicas = true, 1
	if s.deployment, err = startJetStream(ctx, o); err != nil {
		return err
	}
	if s.publisher, err = s.connect(); err != nil {
		return err
	}
	s.js, err = jetstream.New(s.publisher, jetstream.WithPublishAsyncTimeout(timeout),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { s.failure.CompareAndSwap(nil, &err) }))
	if err == nil {
		_, err = s.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: streamName})
	}
	return err
}

// put sends the same message as KeyValue.Put, which would wait for each acknowledgement.
func (s *natsTable) put(_ context.Context, key string, value []byte) error {
	_, err := s.js.PublishAsync("$KV."+streamName+"."+key, value, jetstream.WithStallWait(timeout))
	return err
}

func (s *natsTable) flush(ctx context.Context) error {
	select {
	case <-s.js.PublishAsyncComplete():
	case <-ctx.Done():
		return ctx.Err()
	}
	if failure := s.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// awaitCompaction returns at once, because each put removes the key's previous value.
func (*natsTable) awaitCompaction(context.Context, int) error { return nil }

func (s *natsTable) restart(context.Context) error {
	old := s.processes[0]
	if _, err := old.sendRequest(request{Restart: true}); err != nil { // a clean shutdown stores the server's index
		return err
	}
	old.kill()
	p, err := startProcess(old.cfg)
	if err != nil {
		return err
	}
	s.processes[0] = p
	s.slow.Clear()
	_, err = s.usage() // the server responds once it is ready
	return err
}

// addResults reports the messages that the clients discarded as slow consumers. It does not count the overwritten
// values that the server never sent.
func (s *natsTable) addResults(_ context.Context, m metrics) (err error) {
	total := 0
	for sub := range s.slow.Range {
		dropped, subErr := sub.(*nats.Subscription).Dropped()
		total, err = total+dropped, errors.Join(err, subErr)
	}
	m["nats_dropped"] = float64(total)
	return err
}

func (s *natsTable) connectReader(ctx context.Context, _ string) (tableReader, func(), error) {
	conn, err := s.connect(nats.ErrorHandler(func(_ *nats.Conn, sub *nats.Subscription, err error) {
		if errors.Is(err, nats.ErrSlowConsumer) {
			s.slow.Store(sub, nil)
		}
	}))
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, nil, err
	}
	kv, err := js.KeyValue(ctx, streamName)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, untilSynced bool, apply func(string, []byte) error) error {
		w, err := kv.WatchAll(ctx)
		if err != nil {
			return err
		}
		for e := range w.Updates() {
			switch {
			case e != nil:
				if err := errors.Join(apply(e.Key(), e.Value()), ctx.Err()); err != nil {
					return err
				}
			case untilSynced:
				return nil
			}
		}
		return errors.Join(errors.New("the watch ended"), conn.LastError())
	}, conn.Close, nil
}
