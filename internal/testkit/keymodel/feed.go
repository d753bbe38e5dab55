package keymodel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/client"
)

// Selection is the records that a feed requests. The zero value selects all of them.
type Selection struct {
	Keys, Prefixes []string
	// Latest starts with new records. Last, which requires exactly one key, starts that many records earlier.
	Latest bool
	Last   int
	// Since, if set, is the start instead. Unless WrongClocks is set, every publish that began later must arrive.
	Since       time.Time
	WrongClocks bool
	// Idle promises that every broker has every record, and that none is published until the feed has started. Otherwise a
	// lagging broker may start the feed early.
	Idle bool
}

// Matches reports whether s selects the key. It does not use the product's filter.
func (s Selection) Matches(key string) bool {
	return len(s.Keys)+len(s.Prefixes) == 0 || slices.Contains(s.Keys, key) ||
		slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// StreamConfig returns the settings with which SubscribeAll requests s.
func (s Selection) StreamConfig() client.StreamConfig {
	cfg := client.StreamConfig{Since: s.Since}
	if len(s.Keys)+len(s.Prefixes) > 0 {
		cfg.Keys = client.KeysAndPrefixes(s.Keys, s.Prefixes)
	}
	if s.Last > 0 {
		cfg.Start = client.Last(uint32(s.Last))
	} else if !s.Latest {
		cfg.Start = client.Earliest()
	}
	return cfg
}

// Feed is a subscriber, which can resume any number of times, or an ordered group.
type Feed struct {
	// Pace is the time that the subscriber spends on each record.
	Pace time.Duration

	m         *Model
	name      string
	selection Selection
	positions []uint64 // where Subscribe resumes
	eventID   string   // where Follow resumes

	// The fields below are guarded by m.mu.
	next            map[string]bounds // the numbers that a key's next record may have
	started, failed bool
	lastError       string
}

type bounds struct{ least, most int }

// NewFeed adds a feed, which must then run until the test ends.
func (m *Model) NewFeed(name string, s Selection) *Feed {
	f := &Feed{m: m, name: name, selection: s, next: map[string]bounds{}}
	for _, key := range m.keys {
		if s.Matches(key) {
			f.next[key] = bounds{1, 1}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.feeds = append(m.feeds, f)
	return f
}

func (f *Feed) String() string { return fmt.Sprintf("%s %+v", f.name, f.selection) }

// start fixes the first record of each key, once the broker has confirmed the subscription.
func (f *Feed) start() {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if s := f.selection; !f.started && (s.Latest || s.Last > 0 || !s.Since.IsZero()) {
		for key, next := range f.next {
			switch next.most = 1 + max(f.m.begun[key]-s.Last, 0); {
			case s.Since.IsZero() && s.Idle:
				next.least = next.most
			case !s.Since.IsZero() && !s.WrongClocks:
				earlier, _ := slices.BinarySearchFunc(f.m.times[key], s.Since, time.Time.Compare)
				next.most = 1 + earlier
			}
			f.next[key] = next
		}
	}
	f.started = true
}

// errDiffers marks a result that a stream with one shard cannot have.
var errDiffers = errors.New("differs from a stream with one shard")

func (f *Feed) receive(payload string, shard uint32, offset uint64, mayRepeat bool) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	r := f.m.records[payload]
	switch next, selected := f.next[r.Key]; {
	case !selected:
		return fmt.Errorf("%w: got %q at offset %d of shard %d, want only the selected keys", errDiffers, payload, offset, shard)
	case r.N < next.least && mayRepeat:
	case r.N < next.least || r.N > next.most:
		return fmt.Errorf("%w: got %q at offset %d of shard %d, want a number from %d to %d", errDiffers, payload, offset, shard, next.least, next.most)
	default:
		f.next[r.Key] = bounds{r.N + 1, r.N + 1}
	}
	return nil
}

// report fails the test at the feed's first difference, and returns err.
func (f *Feed) report(ctx context.Context, err error) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.lastError = fmt.Sprint(err); errors.Is(err, errDiffers) && !f.failed && ctx.Err() == nil {
		f.failed = true
		f.m.t.Errorf("%s %s: %v", time.Now().UTC().Format("15:04:05.000"), f, err)
	}
	return err
}

// Subscribe receives up to limit records with SubscribeAll. After that, or after an error, another call resumes.
func (f *Feed) Subscribe(ctx context.Context, c *client.Client, stream client.Stream, limit int) error {
	cfg := f.selection.StreamConfig()
	cfg.Positions, cfg.ResumeTimeout = f.positions, time.Hour
	cfg.OnGap = func(from, to uint64) {
		_ = f.report(ctx, fmt.Errorf("%w: gap from offset %d to %d", errDiffers, from, to))
	}
	sub, err := c.SubscribeAll(ctx, stream, cfg)
	if err != nil {
		if !IsTransient(err) {
			err = fmt.Errorf("%w: subscribe at %v: %w", errDiffers, f.positions, err)
		}
		return f.report(ctx, err)
	}
	defer func() { _ = sub.Close() }()
	f.start()
	for range limit {
		e, err := sub.Next(ctx)
		switch {
		case err != nil:
			err = fmt.Errorf("%w: %w", errDiffers, err)
		case e.Gap > 0:
			err = fmt.Errorf("%w: gap of %d before %q", errDiffers, e.Gap, e.Payload)
		default:
			err = f.receive(string(e.Payload), e.Shard, e.Offset, false)
		}
		if err != nil {
			return f.report(ctx, fmt.Errorf("resumed at %v: %w", f.positions, err))
		}
		time.Sleep(f.Pace)
	}
	f.positions = sub.Positions()
	return nil
}

// Consume runs a worker of an ordered group until ctx ends. mayRepeat permits redeliveries, which expired claims cause.
func (f *Feed) Consume(ctx context.Context, c *client.Client, stream client.Stream, group string, mayRepeat bool) {
	f.start()
	err := c.Consume(ctx, stream, group, client.ConsumeConfig{Concurrency: 8, GracePeriod: -1}, func(_ context.Context, d client.Delivery) error {
		time.Sleep(f.Pace * time.Duration(d.Offset%3)) // a record that is delivered too early can overtake
		_ = f.report(ctx, f.receive(string(d.Payload), d.Shard, d.Offset, mayRepeat))
		return nil
	})
	_ = f.report(ctx, errors.Join(fmt.Errorf("%w: Consume returned", errDiffers), err))
}

// IsTransient reports whether a fault can explain an error of the Go client or of an Endpoint.
func IsTransient(err error) bool {
	return errors.Is(err, client.ErrRetryable) || errors.Is(err, client.ErrOutcomeUnknown) ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}
