package featuretable

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// everywhere is the row of a feature whose outcome the model determines for all the changes listed here.
func everywhere(check func()) []cell {
	return []cell{on(check, trim, ageLimit, sizeLimit, addShards, recreate, recreateMore, recreateFewer, restore, trimInGap, failover, drain)}
}

// eachShard calls f with the records that each shard must have.
func (v *view) eachShard(f func(shard uint32, want []record)) {
	for shard, want := range v.shards {
		f(uint32(shard), want)
	}
}

func recordOf(e client.Event) record { return record{Offset: e.Offset, Payload: string(e.Payload)} }

func (r record) String() string {
	return fmt.Sprintf("%d:%s", r.Offset, strings.TrimRight(r.Payload, "."))
}

func (v *view) wantRecords(shard uint32, got, want []record) {
	v.Helper()
	if !slices.EqualFunc(got, want, func(a, b record) bool { return a.Offset == b.Offset && a.Payload == b.Payload }) {
		v.Errorf("shard %d: got %v, want %v", shard, got, want)
	}
}

// goneOffsets returns the offsets of the first and the last record that a shard no longer has.
func (v *view) goneOffsets(shard uint32) []uint64 {
	if gone := v.gone[shard]; len(gone) > 0 {
		return []uint64{gone[0].Offset, gone[len(gone)-1].Offset}
	}
	return nil
}

func (v *view) wantTooOld(shard uint32, offset uint64, err error) {
	v.Helper()
	if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorTooOld || e.Available <= offset {
		v.Errorf("shard %d, offset %d: got %v, want too_old", shard, offset, err)
	}
}

// readToEnd returns the records of a shard up to the end that the subscription announces.
func (v *view) readToEnd(s client.Stream, shard uint32, start client.Start) (records []record, next uint64) {
	v.Helper()
	ctx := v.ctx()
	sub, err := v.client.Subscribe(ctx, s, client.SubscribeConfig{Shard: shard, Start: start})
	testkit.Must(v, err)
	defer sub.Close()
	for next = sub.StartOffset(); next < sub.LiveOffset(); {
		e, err := sub.Next(ctx)
		if err != nil {
			v.Fatalf("shard %d: at offset %d of %d: %v", shard, next, sub.LiveOffset(), err)
		}
		records, next = append(records, recordOf(e)), e.Offset+1
	}
	return records, next
}

func (v *view) checkSubscriptions() {
	v.eachShard(func(shard uint32, want []record) {
		got, _ := v.readToEnd(v.stream, shard, client.Earliest())
		v.wantRecords(shard, got, want)
		if len(want) > 1 {
			got, _ = v.readToEnd(v.stream, shard, client.At(want[1].Offset))
			v.wantRecords(shard, got, want[1:])
		}
		for _, offset := range v.goneOffsets(shard) {
			_, err := v.client.Subscribe(v.ctx(), v.stream, client.SubscribeConfig{Shard: shard, Start: client.At(offset)})
			v.wantTooOld(shard, offset, err)
		}
	})
}

func newSubscriptions(v *view) []cell { return everywhere(v.checkSubscriptions) }

// follower reads a shard in the background.
type follower struct {
	records chan record
	err     error // set before records is closed
	next    uint64
}

func (v *view) follow(shard uint32) *follower {
	return v.followWith(client.SubscribeConfig{Shard: shard, Start: client.Earliest()})
}

func (v *view) followWith(cfg client.SubscribeConfig) *follower {
	sub, err := v.client.Subscribe(v.ctx(), v.stream, cfg)
	testkit.Must(v, err)
	f := &follower{records: make(chan record, 100)}
	go func() { // ends when the client is closed
		defer close(f.records)
		for {
			e, err := sub.Next(v.Context())
			if f.err = err; err != nil {
				return
			}
			f.records <- recordOf(e)
		}
	}()
	return f
}

// since returns every record from an offset on that was ever published to a shard. An open subscription receives
// records before they are removed.
func (v *view) since(shard uint32, offset uint64) []record {
	return slices.DeleteFunc(slices.Concat(v.gone[shard], v.shards[shard]), func(r record) bool { return r.Offset < offset })
}

// receive returns up to n values, and fewer if the channel is closed or stays empty.
func receive[T any](from <-chan T, n int) (got []T) {
	for timeout := time.After(cellTimeout); len(got) < n; {
		select {
		case x, ok := <-from:
			if !ok {
				return got
			}
			got = append(got, x)
		case <-timeout:
			return got
		}
	}
	return got
}

func openSubscriptions(v *view) []cell {
	var followers []*follower
	continues := func() {
		v.eachShard(func(shard uint32, _ []record) {
			if int(shard) == len(followers) {
				followers = append(followers, v.follow(shard))
			}
			f := followers[shard]
			want := v.since(shard, f.next)
			v.wantRecords(shard, receive(f.records, len(want)), want)
			if len(want) > 0 {
				f.next = want[len(want)-1].Offset + 1
			}
		})
	}
	continues()
	ends := func() {
		for shard, f := range followers {
			last := v.gone[uint32(shard)][len(v.gone[uint32(shard)])-1]
			for _, r := range receive(f.records, cap(f.records)) {
				if r.Offset > last.Offset {
					v.Errorf("shard %d: received %v of the new stream", shard, r)
				}
			}
			if !errors.Is(f.err, io.EOF) {
				v.Errorf("shard %d: ended with %v, want EOF", shard, f.err)
			}
		}
	}
	return []cell{
		on(continues, trim, ageLimit, sizeLimit, addShards, failover, drain),
		on(ends, recreate, recreateMore, recreateFewer, restore, trimInGap),
	}
}

func pages(v *view) []cell {
	return everywhere(func() {
		v.eachShard(func(shard uint32, want []record) {
			read := func(from uint64) ([]client.Event, uint64, error) {
				return v.client.Read(v.ctx(), v.stream, client.ReadConfig{Shard: shard, From: from, MaxRecords: 2})
			}
			var got []record
			for from := uint64(0); ; {
				events, next, err := read(from)
				if e, ok := errors.AsType[*client.CursorError](err); ok && from == 0 {
					next, err = e.Available, nil
				}
				testkit.Must(v, err)
				for _, e := range events {
					got = append(got, recordOf(e))
				}
				if next == from {
					break
				}
				from = next
			}
			v.wantRecords(shard, got, want)
			for _, offset := range v.goneOffsets(shard) {
				_, _, err := read(offset)
				v.wantTooOld(shard, offset, err)
			}
		})
	})
}

func timeLookups(v *view) []cell {
	return everywhere(func() {
		v.eachShard(func(shard uint32, want []record) {
			times := []time.Time{pause()}
			for _, r := range v.since(shard, 0) {
				times = append(times, r.sent)
			}
			for _, at := range slices.Compact(times) {
				i := slices.IndexFunc(want, func(r record) bool { return !r.sent.Before(at) })
				offset, found, err := v.client.OffsetForTime(v.ctx(), v.stream, shard, at)
				if err != nil || found != (i >= 0) || found && offset != want[i].Offset {
					v.Errorf("shard %d at %v: got %d, %t, %v; want index %d of %v", shard, at, offset, found, err, i, want)
				}
			}
		})
	})
}

// consumerGroups starts with one acknowledged record and one dead letter on each shard.
func consumerGroups(v *view) []cell {
	group, finished := v.client.Group(v.stream, v.name), map[string]bool{}
	poll := func(shard uint32, limit int) []client.Delivery {
		deliveries, err := group.Poll(v.ctx(), shard, client.PollOptions{MaxRecords: limit})
		testkit.Must(v, err)
		return deliveries
	}
	deadLetters := map[uint32][]uint64{}
	v.eachShard(func(shard uint32, _ []record) {
		d := poll(shard, 2)
		testkit.Must(v, errors.Join(group.Ack(v.ctx(), d[0]), group.DeadLetter(v.ctx(), d[1])))
		finished[string(d[0].Payload)], finished[string(d[1].Payload)], deadLetters[shard] = true, true, []uint64{d[1].Offset}
	})
	continues := func() {
		v.eachShard(func(shard uint32, want []record) {
			want = slices.DeleteFunc(slices.Clone(want), func(r record) bool { return finished[r.Payload] })
			var got []record
			for deliveries := poll(shard, 100); len(deliveries) > 0; deliveries = poll(shard, 100) {
				for _, d := range deliveries {
					got, finished[string(d.Payload)] = append(got, record{Offset: d.Offset, Payload: string(d.Payload)}), true
					testkit.Must(v, group.Ack(v.ctx(), d))
				}
			}
			v.wantRecords(shard, got, want)
			if info, err := group.Describe(v.ctx(), shard); err != nil || info.Lag != 0 {
				v.Errorf("shard %d after the last acknowledgement: %+v, %v", shard, info, err)
			}
			if got, err := group.DeadLetters(v.ctx(), shard); err != nil || !slices.Equal(got, deadLetters[shard]) {
				v.Errorf("shard %d: dead letters %v, %v; want %v", shard, got, err, deadLetters[shard])
			}
		})
	}
	startsAgain := func() {
		clear(deadLetters)
		continues()
	}
	return []cell{
		on(continues, trim, ageLimit, sizeLimit, addShards, restore, trimInGap, failover, drain),
		on(startsAgain, recreate, recreateMore, recreateFewer),
	}
}

func (x value) String() string { return record{Offset: x.Version, Payload: x.Value}.String() }

func (v *view) wantValues(what string, got, want map[string]value) {
	v.Helper()
	if !maps.Equal(got, want) {
		v.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (v *view) checkState(ledger client.Stream) {
	got := map[string]value{}
	for _, key := range keys {
		x, err := v.client.State(v.ctx(), ledger, []byte(key), key)
		testkit.Must(v, err)
		if x.Found {
			got[key] = value{string(x.Value), x.Version}
		}
	}
	v.wantValues("state", got, v.state)
}

// commits also covers a trim and added shards, which are refused.
func commits(v *view) []cell { return everywhere(func() { v.checkState(v.ledger) }) }

func (v *view) checkCache(name string) {
	cache, read, scanned := v.client.Cache(namespace, name), map[string]value{}, map[string]value{}
	for _, key := range keys {
		e, found, err := cache.Get(v.ctx(), key)
		testkit.Must(v, err)
		if found {
			read[key] = value{string(e.Value), e.Version}
		}
	}
	v.wantValues("get", read, v.cached)
	testkit.Must(v, cache.Scan(v.ctx(), "", func(e client.CacheEntry) error {
		scanned[e.Key] = value{string(e.Value), e.Version}
		return nil
	}))
	v.wantValues("scan", scanned, v.cached)
	if n, _, err := cache.Counter(v.ctx(), "counter"); err != nil || n != v.counter {
		v.Errorf("counter: got %d, %v; want %d", n, err, v.counter)
	}
}

var notForCaches = notApplicable("a cache has no trim, no age limit and a fixed number of shards", trim, ageLimit, addShards)

func caches(v *view) []cell {
	return []cell{on(func() { v.checkCache(v.cache) }, sizeLimit, recreate, recreateMore, recreateFewer, restore, trimInGap, failover, drain), notForCaches}
}

// watcher maintains a copy of a cache from a watch.
type watcher struct {
	events chan client.CacheEvent
	err    error // set before events is closed
	copied map[string]value
	shards map[string]uint32 // from which each key was received
	ready  bool
}

// watch starts a watcher with the keys of an earlier one.
func (v *view) watch(cfg client.WatchConfig, known *watcher) *watcher {
	w := &watcher{events: make(chan client.CacheEvent, 100), copied: maps.Clone(known.copied), shards: maps.Clone(known.shards)}
	go func() { // ends when the client is closed
		defer close(w.events)
		w.err = v.client.Cache(namespace, v.cache).Watch(v.Context(), cfg, func(e client.CacheEvent) error {
			e.Value = slices.Clone(e.Value)
			w.events <- e
			return nil
		})
	}()
	return w
}

// awaitCopy applies events until the watcher's copy equals the model.
func (v *view) awaitCopy(what string, w *watcher) {
	v.Helper()
	for !w.ready || !maps.Equal(w.copied, v.cached) {
		events := receive(w.events, 1)
		if len(events) == 0 {
			v.Fatalf("%s: got %v, %v; want %v", what, w.copied, w.err, v.cached)
		}
		switch e := events[0]; e.Kind {
		case client.CachePut:
			w.copied[e.Key], w.shards[e.Key] = value{string(e.Value), e.Version}, e.Shard
		case client.CacheDelete:
			delete(w.copied, e.Key)
		case client.CacheReset:
			maps.DeleteFunc(w.copied, func(key string, _ value) bool { return w.shards[key] == e.Shard })
		case client.CacheReady:
			w.ready = true
		}
	}
}

// cacheWatches has one watch that stays open, and one that resumes from its position before the change.
func cacheWatches(v *view) []cell {
	open := v.watch(client.WatchConfig{Snapshot: true}, &watcher{copied: map[string]value{}, shards: map[string]uint32{}})
	v.awaitCopy("snapshot", open)
	known, from := &watcher{copied: maps.Clone(open.copied), shards: maps.Clone(open.shards)}, map[uint32]uint64{}
	for key, x := range known.copied {
		shard := known.shards[key]
		from[shard] = max(from[shard], x.Version+1)
	}
	resumes := func() {
		v.awaitCopy("resumed watch", v.watch(client.WatchConfig{From: from, Snapshot: true}, known))
	}
	continues := func() {
		v.awaitCopy("open watch", open)
		resumes()
	}
	ends := func() {
		if receive(open.events, cap(open.events)); !errors.Is(open.err, io.EOF) {
			v.Errorf("the open watch ended with %v, want EOF", open.err)
		}
		resumes()
	}
	return []cell{on(continues, sizeLimit, failover, drain), on(ends, recreate, recreateMore, recreateFewer, restore, trimInGap), notForCaches}
}
