package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/keymodel"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

const (
	// A replay is complete once it has been correct for replayQuiet. It may take replayLimit.
	replayQuiet, replayLimit = 200 * time.Millisecond, 20 * time.Second
	noResume                 = -1
)

// keyReplay is a subscriber that starts at one server, and may resume at another.
type keyReplay struct {
	model         *orderModel
	http          bool
	first, second *server
	resumeAfter   int // records, or noResume
	config        client.StreamConfig
	eventID       string

	mu sync.Mutex
	delivery
	log    []string
	opened []uint32 // shards; only the Go client reports them
	active bool     // whether a subscription is open or has reached its end
	err    error
}

func (r *keyReplay) String() string {
	return fmt.Sprintf("replay (HTTP %t, to end %t) of keys %q and prefixes %q, last %d, since %s",
		r.http, r.config.ToEnd, r.Keys, r.Prefixes, r.Last, r.Since.UTC().Format("15:04:05.000"))
}

func (k *keyOrder) drawReplay() *keyReplay {
	r := &keyReplay{model: &k.model, http: k.oneIn(2), first: k.anyServer(), second: k.anyServer(), resumeAfter: noResume}
	switch k.rand.IntN(5) {
	case 0, 1:
		r.Keys = []string{pick(k.run, k.keys...)}
	case 2:
		r.Keys = k.keys[k.rand.IntN(3):][:2+k.rand.IntN(2)]
	case 3:
		r.Prefixes = []string{pick(k.run, "a/", "b")} // only the first is indexed
	}
	switch draw := k.rand.IntN(4); {
	case draw == 0:
		r.Since = pick(k.run, k.model.writes...).began.Add(pick(k.run, -maxSkew, 0, maxSkew))
	case draw == 1 && len(r.Keys)+len(r.Prefixes) > 0: // without a filter, each shard counts its own records
		r.Last = pick(k.run, 1, 2, 5)
	}
	if k.oneIn(2) {
		r.resumeAfter, r.slow = k.rand.IntN(pick(k.run, 3, 6, 20)), k.model.purges && k.oneIn(12)
	}
	r.config = r.StreamConfig()
	r.config.Metadata, r.config.SkipLost, r.config.ToEnd = true, r.slow || k.evicts(), !r.http && k.oneIn(2)
	r.config.OnGap = func(from, to uint64) { r.addGap(fmt.Sprint(from, " to ", to)) }
	r.config.OnShardOpened = func(shard uint32, _, _ uint64) { r.locked(func() { r.opened = append(r.opened, shard) }) }
	return r
}

// replay runs concurrent replays until all are complete.
func (k *keyOrder) replay(count int) {
	time.Sleep(replayQuiet) // a follower or relay delivers the records that it still lacks as live ones
	k.logf("replay %d writes", len(k.model.writes))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(k.t.Context())
	defer cancel()
	replays := make([]*keyReplay, count)
	for i := range replays {
		replays[i] = k.drawReplay()
		running.Go(func() { replays[i].run(ctx) })
	}
	for passes, deadline := 0, time.Now().Add(replayLimit); passes < 2; passes++ {
		time.Sleep(replayQuiet)
		k.noteEvictions()
		var failures error
		for _, r := range replays {
			failures = errors.Join(failures, k.checkReplay(r))
		}
		if failures != nil {
			if passes = -1; time.Now().After(deadline) {
				k.t.Fatalf("%v\nthe shard history is %+v", failures, k.stream().ShardHistory)
			}
		}
	}
}

func (k *keyOrder) evicts() bool { return k.spec.Retention.MaxBytes > 0 && !k.model.purges }

// noteEvictions excuses the records that a size limit has removed.
func (k *keyOrder) noteEvictions() {
	if !k.evicts() {
		return
	}
	for i, shard := range k.stream().Shards {
		if shard.OldestOffset > k.model.oldest[i] {
			k.model.oldest[i] = shard.OldestOffset
			k.shared.note(sawSizeLimit)
		}
	}
}

func (k *keyOrder) checkReplay(r *keyReplay) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := cmp.Or(r.err, k.model.check(&r.delivery), k.checkOpened(r))
	if err == nil && !r.active {
		err = errors.New("got no subscription, want one")
	}
	if err != nil {
		return fmt.Errorf("%v: %w\nthe whole replay is %v", r, err, r.log)
	}
	return nil
}

// checkOpened limits a subscriber of keys to one shard for each key, hash and count.
func (k *keyOrder) checkOpened(r *keyReplay) error {
	if len(r.Keys) == 0 || k.restored || slices.Contains(k.writers, customWriter) {
		return nil
	}
	hashes := []string{k.spec.Routing}
	if slices.ContainsFunc(k.writers, func(w writerKind) bool { return !w.isNative() && string(w) != k.spec.Routing }) {
		hashes = append(hashes, string(murmur2Writer), string(crc32Writer), string(fnv1aWriter)) // any can match by chance
	}
	var allowed []uint32
	for _, key := range r.Keys {
		for _, hash := range hashes {
			for _, count := range k.counts {
				allowed = append(allowed, hashShard(hash, key, count))
			}
		}
	}
	if slices.ContainsFunc(r.opened, func(shard uint32) bool { return !slices.Contains(allowed, shard) }) {
		return fmt.Errorf("got the open shards %v, want only those of %v with the counts %v: %v", r.opened, hashes, k.counts, allowed)
	}
	return nil
}

// checkPartitions requires a Kafka consumer to find each record at its acknowledged offset, in the shard of its hash.
func (k *keyOrder) checkPartitions() {
	via := k.anyServer()
	for shard := range k.shards() {
		testkit.Retry(k.t, fmt.Sprint("fetch partition ", shard), time.Second, func(ctx context.Context) error {
			k.noteEvictions()
			table, r := k.model.partition(shard), &replay{reader: "Kafka consumer at " + via.Name, atOnce: true}
			if len(table.log) == 0 {
				return nil
			}
			for _, u := range table.log {
				if u.offset < r.end {
					continue
				}
				records, _, err := via.kafka.Fetch(ctx, kafkatest.Partition{Topic: tableStream, Index: int32(shard)}, int64(u.offset), replayQuiet)
				if err != nil {
					return err
				}
				for _, got := range records {
					r.updates, r.end = append(r.updates, update{uint64(got.Offset), string(got.Key), string(got.Value)}), uint64(got.Offset)+1
				}
			}
			r.end = table.maxPoint()
			return table.check(r)
		})
	}
}

func (r *keyReplay) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *keyReplay) addGap(text string) {
	r.locked(func() { r.gaps, r.log = append(r.gaps, text), append(r.log, "gap") })
}

func (r *keyReplay) addRecord(shard uint32, u update, tombstone bool) error {
	if tombstone != (u.value == "") {
		return fmt.Errorf("%v in shard %d: got tombstone %t, want %t", u, shard, tombstone, !tombstone)
	}
	w, err := r.model.find(shard, u)
	if err == nil {
		r.locked(func() { r.got, r.log = append(r.got, w), append(r.log, fmt.Sprint(w.number)) })
	}
	return err
}

func (r *keyReplay) run(ctx context.Context) {
	err := r.read(ctx, r.first, r.resumeAfter)
	if err == nil {
		if r.locked(func() { r.active = false }); r.slow {
			time.Sleep(purgeTime)
		}
		err = r.read(ctx, r.second, noResume)
	}
	if !errors.Is(err, client.ErrEndReached) {
		r.locked(func() { r.err = err })
	}
}

// read returns nil after limit records. Like an EventSource, it reopens an event stream after a retryable error.
func (r *keyReplay) read(ctx context.Context, via *server, limit int) error {
	for {
		r.locked(func() {
			r.log = append(r.log, fmt.Sprintf("(at %s from %v %v %q)", via.Name, r.config.Positions, r.config.Horizons, r.eventID))
		})
		if !r.http {
			err := r.subscribe(ctx, via, limit)
			if cursor, ok := errors.AsType[*client.CursorError](err); ok && cursor.Reason == wire.CursorPurged {
				r.addGap(err.Error()) // SkipLost does not apply to a start position
				r.config.Horizons = nil
				return r.subscribe(ctx, via, limit)
			}
			return err
		}
		request := wstest.Request{Op: http.MethodGet, Path: r.EventsPath(), Headers: map[string]string{"Last-Event-ID": r.eventID}}
		err := via.http.Do(ctx, request, func(body io.Reader) error { return r.readEvents(ssetest.NewReader(body), limit) })
		if ctx.Err() != nil || !keymodel.IsTransient(err) {
			return err
		}
		r.locked(func() { r.active, r.log = false, append(r.log, err.Error()) })
		time.Sleep(time.Second)
	}
}

func (r *keyReplay) subscribe(ctx context.Context, via *server, limit int) error {
	sub, err := via.native.SubscribeAll(ctx, clientName(tableStream), r.config)
	if err != nil {
		return err
	}
	defer sub.Close()
	defer func() { r.config.Positions, r.config.Horizons = sub.Positions(), sub.Horizons() }()
	r.locked(func() { r.active = true })
	for ; limit != 0; limit-- {
		e, err := sub.Next(ctx)
		if err != nil {
			return err
		}
		if e.Gap > 0 {
			r.addGap(fmt.Sprintf("%d before offset %d of shard %d", e.Gap, e.Offset, e.Shard))
		}
		if err := r.addRecord(e.Shard, update{e.Offset, string(e.Metadata.Key), string(e.Payload)}, e.Metadata.Tombstone()); err != nil {
			return err
		}
	}
	return nil
}

func (r *keyReplay) readEvents(events *ssetest.Reader, limit int) error {
	for {
		event, err := events.Next()
		if err != nil {
			return err
		}
		switch r.eventID = cmp.Or(event.ID, r.eventID); event.Type {
		case "start":
			r.locked(func() { r.active = true })
		case "gap":
			r.addGap(event.Data)
		case "end":
			return keymodel.BrokerError(event.Data)
		default:
			var record struct {
				Shard        uint32
				Offset       uint64
				Key, Payload string
				Null         bool
			}
			if err = json.Unmarshal([]byte(event.Data), &record); err == nil {
				err = r.addRecord(record.Shard, update{record.Offset, record.Key, record.Payload}, record.Null)
			}
			limit--
		}
		if err != nil || limit == 0 {
			return err
		}
	}
}
