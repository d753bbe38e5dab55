package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/test/kube/e2e/report"
)

const failoverPause = 200 * time.Millisecond

// site is one of the two clusters of a failoverRun.
type site struct {
	settings

	client    *client.Client
	publisher *client.Publisher
	events    string // URL of the stream's Server-Sent Events
}

// failoverRun publishes to a mirrored stream and reads it in four ways. All its clients move to the other cluster when
// the test requests it.
type failoverRun struct {
	settings

	log      *slog.Logger
	name     client.Stream
	moves    chan struct{}
	stopping atomic.Bool
	current  atomic.Pointer[site]

	mu     sync.Mutex // guards the fields below
	result report.Report
	acked  []string
	// received has each reader's payloads. A value is true once the record must not be delivered again.
	received map[string]map[string]bool
}

func newFailoverRun(s settings, log *slog.Logger) *failoverRun {
	namespace, name, _ := strings.Cut(s.stream, "/")
	return &failoverRun{
		settings: s, log: log, name: client.Stream{Namespace: namespace, Name: name}, moves: make(chan struct{}, 1),
		received: map[string]map[string]bool{bySubscriber: {}, bySSE: {}, byGroup: {}, byKafka: {}},
	}
}

func (f *failoverRun) stop() { f.stopping.Store(true) }

// report counts the records that a reader has not received yet as lost. Received is the count of the slowest reader.
func (f *failoverRun) report() report.Report {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.result
	r.Acked, r.Received = uint64(len(f.acked)), uint64(len(f.acked))
	for reader, received := range f.received {
		for _, payload := range f.acked {
			if _, ok := received[payload]; !ok {
				r.Lost++
			}
		}
		r.Received = min(r.Received, uint64(len(received)))
		r.Trouble = append(r.Trouble, fmt.Sprintf("the %s has %d records", reader, len(received)))
	}
	return r
}

func (f *failoverRun) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *failoverRun) fail(err error) {
	if err != nil {
		f.update(func() { f.result.Failed += err.Error() + "; " })
	}
}

// receive records a delivery. If final is true, another delivery of the record is a duplicate.
func (f *failoverRun) receive(reader string, payload []byte, final bool) {
	f.update(func() {
		if f.received[reader][string(payload)] {
			f.result.Repeated++
			f.log.Error("duplicate", "reader", reader, "payload", string(payload))
		}
		f.received[reader][string(payload)] = final
	})
}

func (f *failoverRun) execute(ctx context.Context) {
	defer f.update(func() { f.result.Done = true })
	var sites []*site
	var shards uint32
	for _, broker := range f.sites {
		s, domain := &site{settings: f.settings}, "."+f.tenant+".svc"
		s.addrs, s.kafkaAddr = []string{broker + domain + ":5000"}, broker+"-kafka"+domain+":9092"
		s.events = "https://" + broker + "-http" + domain + ":5080/v1/streams/" + f.tenant + "/" + f.stream + "/events?from=earliest"
		s.tokenFile, s.caFile = "/sites/"+broker+"/token/token", "/sites/"+broker+"/ca/ca.crt"
		var err error
		if s.client, shards, err = newRun(s.settings, f.log).connect(ctx, f.name); err != nil {
			f.fail(err)
			return
		}
		defer func() { _ = s.client.Close() }()
		if s.publisher, err = s.client.NewPublisher(f.name, client.PublisherConfig{Idempotent: true}); err != nil {
			f.fail(err)
			return
		}
		sites = append(sites, s)
	}
	f.current.Store(sites[0])
	ctx, cancel := context.WithCancel(ctx)
	var publishers, readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	readers.Go(func() { f.read(ctx, sites, f.readers(shards)) })
	for id := range f.publishers {
		publishers.Go(func() { f.fail(f.publish(ctx, id)) })
	}
	publishers.Wait()
	for deadline := time.Now().Add(f.timeout); f.report().Lost > 0 && time.Now().Before(deadline) && ctx.Err() == nil; {
		_ = sleep.For(ctx, failoverPause)
	}
}

// read runs the readers on one site after another. It restarts a reader that fails, as a group does on a standby.
func (f *failoverRun) read(ctx context.Context, sites []*site, readers []siteReader) {
	for turn := 0; ctx.Err() == nil; turn++ {
		s := sites[turn%len(sites)]
		f.current.Store(s)
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		for i, read := range readers {
			running.Go(func() {
				for ctx.Err() == nil {
					f.log.Info("reader ended", "reader", i, "site", s.addrs, "err", read(ctx, s))
					_ = sleep.For(ctx, time.Second)
				}
			})
		}
		select {
		case <-f.moves:
		case <-ctx.Done():
		}
		cancel()
		running.Wait()
	}
}

// publish repeats a record only after ErrStandby, so the readers detect a rejected record that was stored nevertheless.
func (f *failoverRun) publish(ctx context.Context, id int) error {
	for n := 0; !f.stopping.Load(); {
		payload, pause := fmt.Sprintf("%d-%d", id, n), time.Second/time.Duration(f.rate)
		pending, err := f.current.Load().publisher.Publish(ctx, client.Message{Key: []byte(payload), Payload: []byte(payload)})
		if err == nil {
			_, err = pending.Wait(ctx)
		}
		switch {
		case errors.Is(err, client.ErrStandby):
			f.update(func() { f.result.Refused++ })
			pause = failoverPause
		case err != nil:
			return fmt.Errorf("publish %s: %w", payload, err)
		default:
			f.update(func() { f.acked = append(f.acked, payload) })
			n++
		}
		_ = sleep.For(ctx, pause)
	}
	return nil
}
