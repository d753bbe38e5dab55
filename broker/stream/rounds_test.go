package stream

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// roundsModel is a shard and the records that were published to it.
type roundsModel struct {
	*Shard
	t      *testing.T
	budget *memory.Budget
	keys   []string // by offset; "-" stands for no key
	nextID uint64
}

func newRoundsModel(t *testing.T, cfg Config, log *fakeLog) *roundsModel {
	if cfg.Memory == nil {
		cfg.Memory = memory.New(1<<30, nil)
	}
	return &roundsModel{Shard: openShard(t, cfg, log), t: t, budget: cfg.Memory}
}

func (m *roundsModel) publish(payload string, keys ...string) {
	m.keys = append(m.keys, keys...)
	publishRecords(m.t, m.Shard, keyedBatch(payload, keys...))
}

// publishEach publishes the keys 0 to n-1.
func (m *roundsModel) publishEach(n int) {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	m.publish("", keys...)
}

// slot names what a record replaces: its key, or nothing but itself.
func (m *roundsModel) slot(offset uint64) string {
	if m.keys[offset] == "-" {
		return fmt.Sprint("-", offset)
	}
	return m.keys[offset]
}

// roundsClient compares its table with the model's after every round. Like a feeder, it reads after Idle only if woken.
type roundsClient struct {
	*Subscription
	model           *roundsModel
	first, position uint64
	table           map[string]uint64
	records, rounds int
	wakes           wakeCounter
	parked          bool
}

func (m *roundsModel) subscribe(o SubscribeOptions) *roundsClient {
	c := &roundsClient{model: m, table: map[string]uint64{}}
	c.open(o)
	c.first, c.position = c.StartOffset(), c.StartOffset()
	return c
}

func (c *roundsClient) open(o SubscribeOptions) {
	c.model.nextID++
	o.ID, o.LatestPerKey = c.model.nextID, true
	c.Subscription, c.parked = subscribe(c.model.t, c.model.Shard, o), false
	c.WakeSource().Watch(&c.wakes)
}

func (c *roundsClient) reconnect() {
	c.Close()
	o := c.opts
	o.Start = at(c.position)
	c.open(o)
}

// read consumes up to the given number of pieces, and returns the last status.
func (c *roundsClient) read(pieces, maxBytes int) (status Status) {
	for ; pieces > 0; pieces-- {
		if synctest.Wait(); c.wakes.Swap(0) == 0 && c.parked && c.Stopped() == 0 {
			return Idle
		}
		var p Piece
		if p, status = c.Next(maxBytes, maxBytes); status == Large {
			p, status = c.Next(maxBytes, c.Need())
		}
		switch c.parked = status == Idle && !c.Changed(); status {
		case Idle:
			pieces++
		case Ready:
			c.decode(p.Bytes)
			c.Advance(p)
		case Ended, Large:
			return status
		}
	}
	return status
}

func (c *roundsClient) drain() Status { return c.read(1<<20, 32<<10) }

func (c *roundsClient) decode(b []byte) {
	t := c.model.t
	for len(b) > 0 {
		h, err := wire.ParseHeader(b)
		if err != nil {
			t.Fatal(err)
		}
		e, err := wire.DecodeEvents(h.Flags, b[wire.HeaderLen:wire.HeaderLen+int(h.Length)])
		if err != nil || e.Base < c.position || e.Base-e.Skipped > c.position {
			t.Fatalf("at position %d: got a frame at %d that skips %d (%v), want no gap or duplicate", c.position, e.Base, e.Skipped, err)
		}
		for i, payload := range e.Records.All() {
			offset := e.Base + uint64(i)
			if !strings.HasPrefix(string(payload), c.model.keys[offset]) {
				t.Fatalf("offset %d: got the payload %.20q, want that of key %q", offset, payload, c.model.keys[offset])
			}
			c.table[c.model.slot(offset)], c.records = offset, c.records+1
		}
		if c.position, b = e.Base+uint64(e.Records.Count), b[wire.HeaderLen+int(h.Length):]; e.Records.Count == 0 {
			c.rounds++
			c.check(c.position)
		}
	}
}

func (c *roundsClient) check(end uint64) {
	want := map[string]uint64{}
	for offset := c.first; offset < end; offset++ {
		if key := c.model.keys[offset]; c.opts.Keys.Match([]byte(key), key != "-") {
			want[c.model.slot(offset)] = offset
		}
	}
	if end < c.LiveOffset() || !maps.Equal(c.table, want) {
		c.model.t.Fatalf("table of %v at offset %d, live offset %d: got %v, want %v", c.opts.Keys, end, c.LiveOffset(), c.table, want)
	}
}

func TestTableEqualsTheShardAfterEveryRound(t *testing.T) {
	keys := []string{"-", "", "a", "a", "a", "ab", "abc", "b", "c", "d", "\xff"}
	filters := []wire.KeyFilter{{}, {}, {}, filterOf("a"), filterOf("a*"), filterOf("b", "c"), filterOf("none")}
	seeds := uint64(120)
	if testkit.Short(t) {
		seeds = 30
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				cfg, log := Config{TailBytes: 4 << 10, Queue: Queue{Entries: 2, OnFull: OnFull(seed % 2)}}, &fakeLog{auto: true}
				if seed%3 == 0 {
					cfg.TailBytes, log = 0, nil
				}
				m := newRoundsModel(t, cfg, log)
				var clients []*roundsClient
				for range 200 {
					switch action := rng.IntN(24); {
					case action < 9:
						batch, payload := make([]string, 1+rng.IntN(8)), strings.Repeat("x", rng.IntN(100))
						if rng.IntN(100) == 0 {
							batch, payload = batch[:1], strings.Repeat("y", 300<<10)
						}
						for i := range batch {
							batch[i] = keys[rng.IntN(len(keys))]
						}
						m.publish(payload, batch...)
					case action < 11:
						start := []wire.Start{{}, earliest, earliest, at(rng.Uint64N(m.Mark() + 1))}[rng.IntN(4)]
						interval := time.Duration(rng.IntN(3)/2) * time.Second
						clients = append(clients, m.subscribe(SubscribeOptions{Start: start, Keys: filters[rng.IntN(len(filters))], Interval: interval}))
					case action == 11:
						time.Sleep(time.Duration(rng.Int64N(int64(80*time.Second))) >> rng.IntN(10))
					case action == 12:
						m.Shard.keys.Shrink(0, true)
					case len(clients) == 0:
					case action == 13:
						clients[rng.IntN(len(clients))].Subscription.rounds.view.Shrink(rng.Int64N(8000), true)
					case action == 14:
						clients[rng.IntN(len(clients))].reconnect()
					case action == 15:
						clients[0].Close()
						clients = clients[1:]
					case action == 16 && rng.IntN(4) == 0:
						m.restartViews()
					default:
						if c := clients[rng.IntN(len(clients))]; c.read(1+rng.IntN(3), 50+rng.IntN(500)) == Ended {
							t.Fatalf("read: got the end %+v, want none", c.End())
						}
					}
				}
				for _, c := range clients {
					c.drain()
					time.Sleep(15 * time.Second) // a filtered view reports its position
					if status := c.drain(); status != Idle || c.position != m.Mark() || !c.Synced() {
						t.Fatalf("drain %v: got status %v at offset %d, want Idle and synced at %d", c.opts.Keys, status, c.position, m.Mark())
					}
					c.check(m.Mark())
					c.Close()
				}
				time.Sleep(unusedViewLifetime + time.Second)
				if got := m.budget.Views().Bytes.Load() + m.Shard.keys.size.Load(); got != 0 || m.HasViews() {
					t.Errorf("without subscriptions: got %d bytes and views %v, want none", got, m.HasViews())
				}
			})
		})
	}
}

func TestNewSubscribersShareOneScanAndReceiveEachKeyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{TailBytes: 4 << 10}, &fakeLog{auto: true})
		for range 500 {
			m.publishEach(100)
		}
		for range 20 {
			c := m.subscribe(SubscribeOptions{Start: earliest})
			if c.drain(); c.records != 100 || c.rounds != 1 {
				t.Fatalf("load: got %d records in %d rounds, want 100 in 1", c.records, c.rounds)
			}
			c.Close()
		}
		if i := m.budget.Views(); i.Fills.Load() != 1 || i.Misses.Load() != 0 {
			t.Errorf("scans: got %d shared and %d private, want 1 and 0", i.Fills.Load(), i.Misses.Load())
		}
	})
}

func TestEmptyShardEndsARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRoundsModel(t, Config{}, nil).subscribe(SubscribeOptions{Start: earliest})
		if c.drain(); c.rounds != 1 || !c.Synced() {
			t.Errorf("load: got %d rounds, synced %v, want 1 and true", c.rounds, c.Synced())
		}
	})
}

func TestSlowSubscriberReceivesHotKeysAndBlocksNoPublisher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{Queue: Queue{Entries: 1, OnFull: Block}}, &fakeLog{auto: true})
		c := m.subscribe(SubscribeOptions{Start: earliest})
		for range 200 {
			m.publishEach(10)
			c.read(1, 1) // one record
		}
		if oldest := c.table["0"]; c.rounds < 15 || oldest < m.Mark()-250 {
			t.Errorf("slow reads: got %d rounds and offset %d of %d, want at least 15 and a recent offset", c.rounds, oldest, m.Mark())
		}
	})
}

func TestIntervalSpacesRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{}, nil)
		c := m.subscribe(SubscribeOptions{Start: earliest, Interval: time.Second})
		for range 1000 {
			c.drain()
			m.publishEach(3)
			time.Sleep(10 * time.Millisecond)
		}
		if c.rounds < 10 || c.rounds > 11 {
			t.Errorf("rounds in 10 s: got %d, want 10 or 11", c.rounds)
		}
	})
}

func TestViewsStayWithinTheirLimitAndMissNoKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 4 << 20
		m := newRoundsModel(t, Config{Memory: memory.New(budget, nil), TailBytes: 64 << 10}, &fakeLog{auto: true})
		m.publishEach(5000)
		stalled, c := m.subscribe(SubscribeOptions{Start: earliest}), m.subscribe(SubscribeOptions{Start: earliest})
		for range 5 {
			stalled.read(1, 1)
			m.publishEach(5000)
			if c.drain(); m.budget.Views().Bytes.Load() > budget/4 {
				t.Fatalf("memory of views: got %d, want at most %d", m.budget.Views().Bytes.Load(), budget/4)
			}
		}
		stalled.drain()
		if stalled.check(m.Mark()); m.budget.Views().Misses.Load() == 0 {
			t.Error("private scans: got 0, want some")
		}
	})
}

func TestRetentionIsAGapOnlyIfItRemovesACurrentRecord(t *testing.T) {
	for key, want := range map[string]Status{"0": Idle, "rare": Ended} {
		synctest.Test(t, func(t *testing.T) {
			m := newRoundsModel(t, Config{}, &fakeLog{auto: true})
			c := m.subscribe(SubscribeOptions{Start: earliest})
			c.drain()
			m.publish("", key)
			m.publishEach(3)
			m.publishEach(3)
			synctest.Wait()
			m.expireBefore(4)
			if got := c.drain(); got != want || got == Ended && c.End().Reason != EndTooOld {
				t.Errorf("expiry of key %q: got status %v and %+v, want %v", key, got, c.End(), want)
			}
		})
	}
}

func TestDeletedStreamDeliversItsLastValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{}, &fakeLog{auto: true})
		m.publishEach(3)
		idle, unread := m.subscribe(SubscribeOptions{Start: earliest, Interval: time.Hour}), m.subscribe(SubscribeOptions{Start: earliest, Keys: filterOf("1")})
		idle.drain()
		m.publishEach(3)
		if err := m.Close(t.Context(), EndDeleted); err != nil {
			t.Fatal(err)
		}
		for _, c := range []*roundsClient{idle, unread} {
			if status := c.drain(); status != Ended || c.End().Reason != EndDeleted {
				t.Fatalf("drain: got status %v and %+v, want a deletion", status, c.End())
			}
			c.check(m.Mark())
		}
	})
}

func TestViewStopsCoveringPurgedTombstones(t *testing.T) {
	v := new(view)
	v.restart(0)
	for offset, key := range []string{"a", "deleted", "b", "deleted later"} {
		v.insert(&entry{offset: uint64(offset), key: key, keyed: true, tombstone: strings.HasPrefix(key, "deleted")})
	}
	if v.dropRemoved(0, 3); v.coveredFrom != 2 || v.tree.Len() != 2 {
		t.Errorf("purge below 3: got %d entries from offset %d, want 2 from 2", v.tree.Len(), v.coveredFrom)
	}
}

func TestResumedSubscriberDoesNotCausePrivateScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{}, &fakeLog{auto: true})
		for range 10 {
			m.publishEach(10)
		}
		m.subscribe(SubscribeOptions{Start: at(95)}).drain()
		c := m.subscribe(SubscribeOptions{Start: earliest})
		if c.drain(); c.records != 10 {
			t.Errorf("load after another subscriber resumed: got %d records, want 10", c.records)
		}
	})
}

func TestRoundEndsAlthoughItsVersionsAreReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{}, &fakeLog{auto: true})
		m.publishEach(10)
		c := m.subscribe(SubscribeOptions{Start: earliest})
		for range 50 {
			c.read(1, 1)
			m.publishEach(10)
			synctest.Wait()
			v := c.Subscription.rounds.view
			v.Shrink(v.size.Load()-1, true)
		}
		if !c.Synced() {
			t.Errorf("slow reads while memory is short: got no complete round at offset %d, want one", c.position)
		}
	})
}

func TestFewUnusedViewsRemain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{}, nil)
		for i := range 2 * maxUnusedViews {
			m.subscribe(SubscribeOptions{Keys: filterOf(strconv.Itoa(i) + "*")}).Close()
		}
		if got := len(m.views.views); got != maxUnusedViews {
			t.Errorf("views without subscriptions: got %d, want %d", got, maxUnusedViews)
		}
	})
}

func TestReadsOfSingleKeysDoNotDisplaceTheViewOfATable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{}, &fakeLog{auto: true})
		m.publishEach(maxUnusedViews)
		load := func(keys wire.KeyFilter) {
			c := m.subscribe(SubscribeOptions{Start: earliest, Keys: keys})
			c.drain()
			c.Close()
		}
		for _, key := range m.keys {
			load(filterOf(key))
		}
		if got := len(m.views.views); got != 0 {
			t.Errorf("views after reads of single keys: got %d, want 0", got)
		}
		before := m.budget.Views().Fills.Load()
		load(wire.KeyFilter{})
		load(wire.KeyFilter{})
		if got := m.budget.Views().Fills.Load() - before; got != 1 {
			t.Errorf("fills for two tables in turn: got %d, want 1", got)
		}
	})
}

func TestFillsThatDoNotFitBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRoundsModel(t, Config{Memory: memory.New(1<<20, nil), TailBytes: 64 << 10}, &fakeLog{auto: true})
		m.publishEach(1000)
		m.subscribe(SubscribeOptions{}) // keeps the view in use
		var filledAt []int
		for minute := range 50 {
			c := m.subscribe(SubscribeOptions{Start: earliest})
			c.read(1, 1)
			if c.Close(); m.budget.Views().Fills.Load() > uint64(len(filledAt)) {
				filledAt = append(filledAt, minute)
			}
			time.Sleep(time.Minute)
		}
		if want := []int{0, 1, 3, 7, 15, 31, 47}; !slices.Equal(filledAt, want) {
			t.Errorf("minutes with a fill: got %v, want %v", filledAt, want)
		}
	})
}

// roundSourceAt is a history whose rounds are empty and end at a fixed offset.
type roundSourceAt struct {
	History
	end uint64
}

func (h roundSourceAt) ReadLatest(context.Context, wire.Start, wire.KeyFilter, func(*Frame) error) (uint64, error) {
	return h.end, nil
}

func TestFillFromALaggingSourceIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := newRoundsModel(t, Config{}, &fakeLog{auto: true})
		source.publishEach(10)
		history, _ := source.store.history()
		fed, err := OpenMirror(Config{}, Mirrored{Proposer: struct{ Proposer }{}, History: roundSourceAt{history, 0}, Next: source.Mark()})
		if err != nil {
			t.Fatal(err)
		}
		defer fed.views.close()
		c := (&roundsModel{Shard: fed, t: t, keys: source.keys}).subscribe(SubscribeOptions{Start: earliest})
		if c.drain(); c.records != 10 {
			t.Errorf("load: got %d records, want 10", c.records)
		}
	})
}
