package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// sampleInterval is how often the readers' tables are inspected.
const sampleInterval = 10 * time.Millisecond

var _ = register("table-staleness", func(f *flag.FlagSet) scenario {
	b := &stalenessBench{}
	f.IntVar(&b.rate, "rate", 2000, "updates per second")
	f.IntVar(&b.readRate, "read-rate", 200, "records per second that each reader consumes")
	keys := f.Int("keys", 100, "number of keys")
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		if b.total = int(o.duration.Seconds() * float64(b.rate)); b.readRate < 1 || b.readRate > 1e6 || b.total < *keys {
			return nil, errors.New("--read-rate must be from 1 to 1000000, and --rate and --duration must update every key")
		}
		if b.updates, err = newUpdates(*keys, o.size); err != nil {
			return nil, err
		}
		ours, theirs := newFelixTable(*felix, true, 0), &natsTable{}
		b.servers = []tableServer{ours, theirs}
		b.readers = []*slowReader{
			{name: quicReader, server: ours},
			{name: tcpReader, server: ours},
			{name: webSocketReader, server: ours},
			{name: plainReader, server: ours, queues: true},
			{name: natsReader, server: theirs, queues: true},
		}
		defer ours.stop()
		defer theirs.stop()
		if err := errors.Join(os.Unsetenv("GOGC"), ours.start(ctx, o), theirs.start(ctx, o)); err != nil {
			return nil, err
		}
		return b.measure(ctx)
	}
})

// stalenessBench sends the same updates to every server at a fixed rate, which exceeds the rate of the readers.
type stalenessBench struct {
	*updates
	servers               []tableServer
	readers               []*slowReader
	rate, readRate, total int
	start                 time.Time
}

type slowReader struct {
	name   string
	server tableServer
	queues bool // whether the reader can have a long backlog, for which the run does not wait

	mu      sync.Mutex
	table   []int // the number of each key's update, or -1
	records int
}

// oldest returns the number of the oldest update in the table, and the number of records consumed.
func (r *slowReader) oldest() (update, records int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Min(r.table), r.records
}

// due returns the scheduled time of an update. Ages start there, so they include any delay of the publisher.
func (b *stalenessBench) due(n int) time.Time {
	return b.start.Add(time.Duration(n) * time.Second / time.Duration(b.rate))
}

func (b *stalenessBench) measure(ctx context.Context) (metrics, error) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for _, r := range b.readers {
		read, _, err := r.server.connectReader(ctx, r.name) // the connection lasts until the process exits
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		r.table = slices.Repeat([]int{-1}, b.keys)
		workers.Go(func() { fail(fmt.Errorf("%s: %w", r.name, b.consume(ctx, r, read))) })
	}
	b.start = time.Now()
	var publishers sync.WaitGroup
	delays := make([]time.Duration, len(b.servers))
	for i, s := range b.servers {
		publishers.Go(func() {
			var err error
			if delays[i], err = b.publishAtRate(ctx, s); err != nil {
				fail(err)
			}
		})
	}
	m := b.sample(ctx)
	publishers.Wait()
	m["max_publish_delay_s"] = slices.Max(delays).Seconds()
	err := pollUntil("the readers to have the last values", func() bool {
		return ctx.Err() != nil || !slices.ContainsFunc(b.readers, func(r *slowReader) bool {
			oldest, _ := r.oldest()
			return !r.queues && oldest != b.total-b.keys
		})
	})
	if err := errors.Join(err, context.Cause(ctx)); err != nil {
		return nil, err
	}
	for _, s := range b.servers {
		err = errors.Join(err, s.addResults(ctx, m))
	}
	return m, err
}

// publishAtRate sends all updates. It returns the longest time from an update's schedule to its acknowledgement.
func (b *stalenessBench) publishAtRate(ctx context.Context, s tableServer) (delay time.Duration, _ error) {
	batch := (b.rate + keyedTicks - 1) / keyedTicks
	for from := 0; from < b.total; from += batch {
		to := min(from+batch, b.total)
		time.Sleep(time.Until(b.due(to - 1)))
		if err := b.publish(ctx, s, from, to); err != nil {
			return 0, err
		}
		delay = max(delay, time.Since(b.due(from)))
	}
	return delay, nil
}

func (b *stalenessBench) consume(ctx context.Context, r *slowReader, read tableReader) error {
	pace := time.NewTicker(time.Second / time.Duration(b.readRate))
	defer pace.Stop()
	return read(ctx, false, func(key string, value []byte) error {
		n, err := b.identify(key, value)
		if err != nil {
			return err
		}
		<-pace.C
		r.mu.Lock()
		defer r.mu.Unlock()
		if previous := r.table[n%b.keys]; n <= previous {
			return fmt.Errorf("key %s received update %d after update %d", key, n, previous)
		}
		r.table[n%b.keys] = n
		r.records++
		return ctx.Err()
	})
}

// sample records the age of each reader's oldest value until the last update is due. A key without a value is as old
// as the run.
func (b *stalenessBench) sample(ctx context.Context) metrics {
	m := metrics{}
	for end := b.due(b.total); ctx.Err() == nil && time.Now().Before(end); {
		time.Sleep(sampleInterval)
		for _, r := range b.readers {
			oldest, records := r.oldest()
			age := time.Since(b.due(oldest)).Seconds()
			m[r.name+".max_age_s"], m[r.name+".final_age_s"] = max(m[r.name+".max_age_s"], age), age
			m[r.name+".msgs_per_s"] = float64(records) / time.Since(b.start).Seconds()
		}
	}
	return m
}
