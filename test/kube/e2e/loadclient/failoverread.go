package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/client"
)

// The readers of a failoverRun.
const (
	bySubscriber = "Go subscriber"
	bySSE        = "SSE reader"
	byGroup      = "native group"
	byKafka      = "Kafka group"
)

// siteReader reads from a site until it fails. The next call continues at the same position, on any site.
type siteReader func(context.Context, *site) error

func (f *failoverRun) readers(shards uint32) []siteReader {
	all := []siteReader{f.eventReader(), f.consumeKafka}
	for shard := range shards {
		all = append(all, f.subscriber(shard), f.groupWorker(shard))
	}
	return all
}

func (f *failoverRun) subscriber(shard uint32) siteReader {
	start := client.Earliest()
	return func(ctx context.Context, s *site) error {
		sub, err := s.client.Subscribe(ctx, f.name, client.SubscribeConfig{Start: start, Shard: shard})
		if err != nil {
			return err
		}
		defer func() { _ = sub.Close() }()
		for {
			events, err := sub.NextBatch(ctx)
			if err != nil {
				return err
			}
			for _, e := range events {
				f.receive(bySubscriber, e.Payload, true)
				f.update(func() { f.result.Gaps += e.Gap })
				start = client.At(e.Offset + 1)
			}
		}
	}
}

func (f *failoverRun) eventReader() siteReader {
	var lastID string
	return func(ctx context.Context, s *site) error {
		config, token, err := s.credentials()
		if err != nil {
			return err
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.events, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+token)
		if lastID != "" {
			req.Header.Set("Last-Event-ID", lastID)
		}
		resp, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		event := map[string]string{}
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			if field, value, _ := strings.Cut(lines.Text(), ": "); lines.Text() != "" {
				event[field] = value
				continue
			}
			if event["event"] == "gap" {
				f.fail(fmt.Errorf("the SSE reader received a gap: %s", event["data"]))
			} else if event["event"] == "" && event["data"] != "" {
				f.receive(bySSE, []byte(event["data"]), true)
			}
			if id := event["id"]; id != "" {
				lastID = id
			}
			clear(event)
		}
		return fmt.Errorf("the response with status %d ended: %v", resp.StatusCode, event)
	}
}

func (f *failoverRun) groupWorker(shard uint32) siteReader {
	return func(ctx context.Context, s *site) error {
		group := s.client.Group(f.name, "workers")
		for {
			deliveries, err := group.Poll(ctx, shard, client.PollOptions{MaxRecords: 64, Wait: time.Second})
			errs := make([]error, len(deliveries))
			var acks sync.WaitGroup
			for i, d := range deliveries {
				acks.Go(func() {
					errs[i] = group.Ack(ctx, d)
					f.receive(byGroup, d.Payload, errs[i] == nil)
				})
			}
			acks.Wait()
			if err := errors.Join(append(errs, err)...); err != nil {
				return err
			}
		}
	}
}

func (f *failoverRun) consumeKafka(ctx context.Context, s *site) error {
	cl, err := (&kafkaRun{settings: s.settings}).newClient()
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		records := fetches.Records()
		err := cl.CommitRecords(ctx, records...)
		for _, r := range records {
			f.receive(byKafka, r.Value, err == nil)
		}
		if err != nil {
			return err
		}
	}
}
