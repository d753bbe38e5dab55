package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// keyedSubscriber records what a subscription to some keys of the feeds delivers. It must last until the run ends.
type keyedSubscriber struct {
	name           string
	keys, prefixes []string
	// If last is not 0, the subscription reads only shard 0, and starts at the last matching records before offset live.
	last int
	live uint64

	mu     sync.Mutex
	events map[uint32][]client.Event
}

func (f *feeds) drawSubscriber() (*keyedSubscriber, *client.Client, client.SubscribeConfig) {
	r, s := f.r, &keyedSubscriber{events: map[uint32][]client.Event{}}
	for range 1 + r.rand.IntN(2) {
		if r.oneIn(2) {
			s.keys = append(s.keys, pick(r, feedKeys...))
		} else { // only prefixes that end with a separator are indexed
			s.prefixes = append(s.prefixes, pick(r, "a", "a/", "b/", "b/1"))
		}
	}
	s.name = fmt.Sprintf("the subscriber of keys %q and prefixes %q", s.keys, s.prefixes)
	cfg := client.SubscribeConfig{Keys: client.KeysAndPrefixes(s.keys, s.prefixes), Start: client.Earliest(), ResumeTimeout: time.Hour}
	cfg.OnGap = func(from, to uint64) { r.t.Errorf("%s: gap from offset %d to %d", s.name, from, to) }
	return s, pick(r, r.load.client, r.load.edge, r.load.edge), cfg
}

// subscribeAll starts a subscriber of every shard, including those added later.
func (f *feeds) subscribeAll() {
	s, c, cfg := f.drawSubscriber()
	sub, err := c.SubscribeAll(f.r.load.readers.ctx, clientName(feedStream), client.StreamConfig{SubscribeConfig: cfg})
	testkit.Must(f.r.t, err)
	f.follow(s, sub.Close, func(ctx context.Context) (uint32, client.Event, error) {
		e, err := sub.Next(ctx)
		return e.Shard, e.Event, err
	})
}

func (f *feeds) subscribeLast(ctx context.Context) error {
	s, c, cfg := f.drawSubscriber()
	s.last = pick(f.r, 1, 3, 20)
	cfg.Start = client.Last(uint32(s.last))
	sub, err := c.Subscribe(ctx, clientName(feedStream), cfg)
	if err != nil {
		return err
	}
	s.live = sub.LiveOffset()
	f.follow(s, sub.Close, func(ctx context.Context) (uint32, client.Event, error) {
		e, err := sub.Next(ctx)
		return 0, e, err
	})
	return nil
}

func (f *feeds) follow(s *keyedSubscriber, closeSub func() error, next func(context.Context) (uint32, client.Event, error)) {
	f.subscribers = append(f.subscribers, s)
	readers := &f.r.load.readers
	readers.Go(func() {
		defer func() { _ = closeSub() }()
		for {
			shard, e, err := next(readers.ctx)
			if err != nil || e.Gap > 0 {
				if readers.ctx.Err() == nil {
					f.r.t.Errorf("%s: gap %d, error %v", s.name, e.Gap, err)
				}
				return
			}
			s.mu.Lock()
			s.events[shard] = append(s.events[shard], e)
			s.mu.Unlock()
		}
	})
}

func (s *keyedSubscriber) received(shard uint32) []client.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.events[shard]
}

// matches does not use the product's filter.
func (s *keyedSubscriber) matches(key string) bool {
	return slices.Contains(s.keys, key) || slices.ContainsFunc(s.prefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}

// compare returns an error unless the subscriber has received each matching record once and in order, and no other.
func (s *keyedSubscriber) compare(stored [][]client.Event) error {
	if s.last > 0 {
		stored = stored[:1]
	}
	for shard, events := range stored {
		want := slices.DeleteFunc(slices.Clone(events), func(e client.Event) bool { return !s.matches(string(e.Metadata.Key)) })
		if s.last > 0 {
			older := 0
			for older < len(want) && want[older].Offset < s.live {
				older++
			}
			want = want[max(older-s.last, 0):]
		}
		if got, want := describeEvents(s.received(uint32(shard))), describeEvents(want); !slices.Equal(got, want) {
			return fmt.Errorf("shard %d (last %d before offset %d): got %q, want %q", shard, s.last, s.live, got, want)
		}
	}
	return nil
}

func describeEvents(events []client.Event) (texts []string) {
	for _, e := range events {
		texts = append(texts, fmt.Sprintf("%d: %s", e.Offset, e.Payload))
	}
	return texts
}
