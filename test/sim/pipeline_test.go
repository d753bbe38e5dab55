package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

const resultStream, pipelineGroup = "results", "pipeline"

// pipeline is a consumer group whose workers publish each record of the feeds to another stream, with a message ID.
// The workers fail and crash, both before and after that publish.
type pipeline struct {
	r       *run
	group   *client.Group
	ordered bool

	mu        sync.Mutex
	rand      *rand.Rand
	succeeded map[feedRecord]bool // a handler has returned nil
	crashes   int
	repeats   int // publishes that were acknowledged as duplicates
}

func startPipeline(f *feeds, durability string) *pipeline {
	r, w := f.r, f.r.load
	p := &pipeline{
		r: r, group: w.client.Group(clientName(feedStream), pipelineGroup), ordered: !r.oneIn(4),
		rand: r.fork(), succeeded: map[feedRecord]bool{},
	}
	w.create(resultStream, durability)
	_, _, err := p.group.CreateWith(r.t.Context(), client.GroupConfig{Ordered: p.ordered, Policy: client.GroupPolicy{
		MaxAttempts: math.MaxInt32, Backoff: 100 * time.Millisecond, MaxBackoff: time.Second, Visibility: 2 * time.Second,
	}})
	testkit.Must(r.t, err)
	for range 2 {
		dial := w.clientConfig(r.brokers...)
		consume := client.ConsumeConfig{Concurrency: pick(r, 1, 4), MaxPrefetch: pick(r, 0, -1), GracePeriod: -1}
		w.readers.repeat(r.fork(), time.Second, func(ctx context.Context) { p.work(ctx, dial, consume) })
	}
	return p
}

// work runs one worker until it crashes.
func (p *pipeline) work(ctx context.Context, dial client.Config, consume client.ConsumeConfig) {
	c, err := client.Dial(ctx, dial)
	if err != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	crash := func() { // without a connection, Consume can neither acknowledge nor release its claims
		cancel()
		_ = c.Close()
	}
	defer crash()
	err = c.Consume(ctx, clientName(feedStream), pipelineGroup, consume, func(ctx context.Context, d client.Delivery) error {
		return p.handle(ctx, c, d, crash)
	})
	if ctx.Err() == nil {
		p.r.t.Errorf("Consume returned %v", err)
	}
}

func (p *pipeline) handle(ctx context.Context, c *client.Client, d client.Delivery, crash func()) error {
	record, err := parseFeedRecord(d.Payload)
	if err != nil {
		p.r.t.Errorf("worker: %v", err)
		return err
	}
	// A worker whose claim has expired may still be running, so only the start of a record shows what is in progress.
	p.mu.Lock()
	early := p.ordered && record.n > 1 && !p.succeeded[feedRecord{record.key, record.n - 1}]
	fate, work := p.rand.IntN(60), time.Duration(p.rand.Int64N(int64(100*time.Millisecond)))
	p.mu.Unlock()
	if early {
		p.r.t.Errorf("the ordered group delivered %q (shard %d, offset %d) before the key's previous record was finished", record, d.Shard, d.Offset)
	}
	time.Sleep(work)
	var receipt client.Receipt
	if fate%2 == 0 || fate >= 6 {
		if receipt, err = c.Publish(ctx, clientName(resultStream), record.message()); err != nil {
			return err
		}
	}
	if fate < 2 {
		crash()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if receipt.Duplicate {
		p.repeats++
	}
	if fate < 2 {
		p.crashes++
	}
	if fate < 6 {
		return errors.New("injected failure")
	}
	p.succeeded[record] = true
	return nil
}

// check verifies that the results have each record of the feeds once. counts has the number of records of each key.
func (p *pipeline) check(counts map[string]int) {
	r := p.r
	var results []client.Event
	r.within(syncLimit, "the pipeline publishes every record", func(ctx context.Context) (err error) {
		if results, err = r.load.readOn(ctx, resultStream, 0, results); err != nil {
			return err
		}
		seen, got := map[feedRecord]bool{}, map[string]int{}
		for _, e := range results {
			record, err := parseFeedRecord(e.Payload)
			testkit.Must(r.t, err)
			if got[record.key]++; seen[record] {
				r.t.Fatalf("%s has a duplicate of %q at offset %d", resultStream, record, e.Offset)
			}
			if seen[record] = true; p.ordered && record.n != got[record.key] {
				r.t.Fatalf("%s has %q as record %d of its key", resultStream, record, got[record.key])
			}
		}
		for key, count := range counts {
			for n := 1; n <= count; n++ {
				if record := (feedRecord{key, n}); !seen[record] {
					return fmt.Errorf("%q is missing", record)
				}
			}
		}
		return nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	r.logf("the pipeline (ordered: %t) has %d results after %d crashes and %d repeated publishes", p.ordered, len(results), p.crashes, p.repeats)
}
