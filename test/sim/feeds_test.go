package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

const feedStream = "feeds"

// feedKeys include keys that are prefixes of others.
var feedKeys = []string{"a", "ab", "a/1", "a/2", "b/1", "b/10"}

// feeds is a stream of keyed records that gains shards. Keyed subscribers and a consumer group read it.
type feeds struct {
	r    *run
	rand *rand.Rand

	shards uint32           // the highest count of any request
	stored [][]client.Event // by shard; read without a filter, and including trimmed records
	trims  bool             // a run either trims or starts subscriptions at the last records

	subscribers []*keyedSubscriber
	pipeline    *pipeline // nil if the run has none

	mu    sync.Mutex
	acked map[string]int // the number of acknowledged records, by key
}

// feedRecord is the nth record of a key. Its text is both the payload and the message ID.
type feedRecord struct {
	key string
	n   int
}

func (f feedRecord) String() string { return fmt.Sprint(f.key, " ", f.n) }

func (f feedRecord) message() client.Message {
	return client.Message{Key: []byte(f.key), Payload: []byte(f.String()), ID: f.String()}
}

func parseFeedRecord(payload []byte) (f feedRecord, err error) {
	_, err = fmt.Sscan(string(payload), &f.key, &f.n)
	return f, err
}

// startFeeds returns nil in half of the runs. It changes no other draw.
func startFeeds(r *run, seed uint64, durable bool) *feeds {
	f := &feeds{r: r, rand: rand.New(rand.NewPCG(seed, 6)), shards: 1, acked: map[string]int{}}
	if f.rand.IntN(2) == 0 {
		return nil
	}
	r.drawFrom(f.rand, func() {
		w, durability := r.load, "Quorum"
		if durable && r.oneIn(2) {
			durability = "Durable"
		}
		w.create(feedStream, durability)
		f.trims = r.oneIn(2)
		r.logf("%s is %s, trimmed: %t", feedStream, durability, f.trims)
		for keys := range slices.Chunk(feedKeys, len(feedKeys)/2) {
			f.startPublisher(keys)
		}
		for range 2 {
			f.subscribeAll()
		}
		if !r.oneIn(4) {
			f.pipeline = startPipeline(f, durability)
		}
		w.checks = append(w.checks, f.check)
	})
	return f
}

// startPublisher repeats each publish until it is acknowledged, so the records of a key are stored in order.
func (f *feeds) startPublisher(keys []string) {
	w, rng := f.r.load, f.r.fork()
	c, key := pick(f.r, w.client, w.edge), keys[0]
	w.writers.repeat(rng, 3*time.Second, func(ctx context.Context) {
		for range 1 + rng.IntN(3) {
			if _, err := c.Publish(ctx, clientName(feedStream), feedRecord{key, f.ackedCount(key) + 1}.message()); err != nil {
				return
			}
			f.mu.Lock()
			f.acked[key]++
			f.mu.Unlock()
			key = keys[rng.IntN(len(keys))]
		}
	})
}

func (f *feeds) ackedCount(key string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.acked[key]
}

// step may add a shard, trim, or start a subscription. Each may fail because of the faults.
func (f *feeds) step() {
	if f == nil {
		return
	}
	r := f.r
	r.drawFrom(f.rand, func() {
		ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Second)
		defer cancel()
		switch draw := r.rand.IntN(10); {
		case draw == 0:
			f.shards++
			_ = r.administer("add a shard of "+feedStream, func(ctx context.Context, a *admin.Client) error {
				_, err := a.UpdateStream(ctx, adminName(feedStream), admin.StreamChange{Shards: &f.shards})
				return err
			})
		case draw < 3 && f.trims:
			r.logf("trim %s: error %v", feedStream, f.trim(ctx))
		case draw < 3:
			r.logf("subscribe to the last records of %s: error %v", feedStream, f.subscribeLast(ctx))
		}
	})
}

// trim removes the records of shard 0 that every subscriber has passed and the group has finished.
func (f *feeds) trim(ctx context.Context) error {
	if err := f.readStored(ctx); err != nil {
		return err
	}
	before := endOf(f.stored[0])
	for _, s := range f.subscribers {
		before = min(before, endOf(s.received(0)))
	}
	if f.pipeline != nil {
		info, err := f.pipeline.group.Describe(ctx, 0)
		if err != nil {
			return err
		}
		before = min(before, info.Committed)
	}
	_, err := f.r.load.client.Trim(ctx, clientName(feedStream), client.Trim{Before: before})
	return err
}

func endOf(events []client.Event) uint64 {
	if len(events) == 0 {
		return 0
	}
	return events[len(events)-1].Offset + 1
}

// readStored brings f.stored up to date.
func (f *feeds) readStored(ctx context.Context) error {
	shards, err := f.r.load.client.Shards(ctx, clientName(feedStream))
	for shard := uint32(0); err == nil && shard < shards.Count; shard++ {
		if int(shard) == len(f.stored) {
			f.stored = append(f.stored, nil)
		}
		f.stored[shard], err = f.r.load.readOn(ctx, feedStream, shard, f.stored[shard])
	}
	return err
}

// readOn appends the records of a shard that follow events.
func (w *runLoad) readOn(ctx context.Context, stream string, shard uint32, events []client.Event) ([]client.Event, error) {
	for from := endOf(events); ; {
		page, next, err := w.client.Read(ctx, clientName(stream), client.ReadConfig{Shard: shard, From: from})
		if err != nil || next == from {
			return events, err
		}
		events, from = append(events, page...), next
	}
}

func (f *feeds) check() {
	r := f.r
	r.within(syncLimit, "read "+feedStream, f.readStored)
	if r.t.Failed() {
		f.logStored()
	}
	counts, stored := map[string]int{}, map[feedRecord]bool{}
	for shard, events := range f.stored {
		// TestExploreGrowth checks the order and the duplicates across shards.
		last := map[string]int{}
		for _, e := range events {
			record, err := parseFeedRecord(e.Payload)
			testkit.Must(r.t, err)
			if record.n <= last[record.key] {
				r.t.Fatalf("shard %d of %s has %q at offset %d, after record %d of that key", shard, feedStream, record, e.Offset, last[record.key])
			}
			stored[record], last[record.key], counts[record.key] = true, record.n, max(counts[record.key], record.n)
		}
	}
	for _, key := range feedKeys {
		for n := range f.ackedCount(key) {
			if record := (feedRecord{key, n + 1}); !stored[record] {
				r.t.Fatalf("%s lacks the acknowledged record %q", feedStream, record)
			}
		}
	}
	r.logf("%s has %d shards, %d subscribers and the records %v", feedStream, len(f.stored), len(f.subscribers), counts)
	for _, s := range f.subscribers {
		r.within(syncLimit, s.name+" receives exactly its records", func(context.Context) error { return s.compare(f.stored) })
	}
	if f.pipeline != nil {
		f.pipeline.check(counts)
	}
}

// logStored logs the additions of shards and the position of each record, which explain a key's wrong order.
func (f *feeds) logStored() {
	st, err := f.r.brokers[0].Admin().Stream(f.r.t.Context(), adminName(feedStream))
	f.r.logf("%s has the shard history %+v, error %v", feedStream, st.ShardHistory, err)
	for shard, events := range f.stored {
		for _, e := range events {
			f.r.logf("shard %d, offset %d: %q at %d", shard, e.Offset, e.Payload, e.Metadata.Time.UnixMicro())
		}
	}
}
