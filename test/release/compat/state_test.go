//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
)

// fixture is one kind of stored data, together with the state that the brokers must report for it.
//
// A fixture uses the command line of the given build. For operations that have no command, it uses the current Go client.
type fixture interface {
	// write continues from the data of earlier calls and adds more.
	write(s session)
	// verify checks all data written so far, without changing it.
	verify(s session)
}

// session is a connection to a running deployment.
type session struct {
	*testing.T
	d      *deployment
	with   *build
	client *client.Client
}

func (s session) felix(args ...string) string {
	s.Helper()
	return s.d.felix(s.T, s.with, args...)
}

func (s session) equal(what string, got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Fatalf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

// earlier prepares a delivery of an earlier session for settling. A restored stream is another incarnation.
func (s session) earlier(d client.Delivery) client.Delivery {
	if s.d.restored {
		d.Incarnation = ""
	}
	return d
}

type fixtures []fixture

// createFixtures creates a stream or cache for each kind of data that a build can store with the given durabilities.
func createFixtures(t *testing.T, d *deployment, with *build, durabilities ...string) (all fixtures) {
	t.Helper()
	if with.recordsOnly {
		return nil
	}
	for _, durability := range durabilities {
		create := func(kind, name string, flags ...string) client.Stream {
			name = strings.ToLower(durability) + "-" + name
			if durability == "Postgres" {
				flags = append(flags, "--dsn-file", d.dsnFile)
			}
			d.felix(t, with, append([]string{kind, "create", name, "--durability", durability}, flags...)...)
			return client.Stream{Namespace: "default", Name: name}
		}
		all = append(all,
			&metadataFixture{stream: create("stream", "metadata", "--compression", "zstd")},
			&groupFixture{stream: create("stream", "jobs")})
		if durability != "Postgres" {
			all = append(all,
				&cacheFixture{name: create("cache", "cache", "--shards", "2").Name, entries: map[string]cacheEntry{}},
				&commitFixture{stream: create("stream", "commits"), state: map[string]client.StateValue{}},
				&trimFixture{stream: create("stream", "trimmed")})
		}
		if with.format >= 7 {
			all = append(all, &orderedGroupFixture{stream: create("stream", "ordered")})
		}
		if with.format >= 7 && durability != "Postgres" {
			all = append(all,
				&kafkaFixture{producer: fieldtest.Producer{Stream: create("stream", "kafka").Name}},
				&messageIDFixture{stream: create("stream", "ids")},
				&keyIndexFixture{stream: create("stream", "keys")})
		}
		if with.format >= 8 && durability != "Postgres" {
			compacted := create("stream", "compacted", "--compaction", "--compaction-max-lag", "1ms", "--storage-compression", "zstd")
			all = append(all,
				&compactedFixture{stream: compacted, want: map[string]string{}},
				&sealFixture{stream: create("stream", "sealed")},
				&producersFixture{stream: create("stream", "producers")})
		}
		if with.format >= 9 && durability != "Postgres" {
			grown := create("stream", "grown", "--routing", "murmur2", "--compaction", "--compaction-max-lag", "1ms", "--tombstone-lifetime", "1s")
			all = append(all, &keptTombstoneFixture{stream: grown})
		}
		if durability == "Durable" {
			all = append(all, &retentionFixture{stream: create("stream", "limited")})
		}
	}
	if with.format >= 9 {
		all = append(all, &revocationFixture{})
	}
	return all
}

// write adds data to every fixture and verifies the result.
func (all fixtures) write(t *testing.T, d *deployment, with *build) {
	t.Helper()
	all.each(t, d, with, fixture.write, fixture.verify)
}

func (all fixtures) verify(t *testing.T, d *deployment, with *build) {
	t.Helper()
	all.each(t, d, with, fixture.verify)
}

// each runs the steps on all fixtures concurrently.
func (all fixtures) each(t *testing.T, d *deployment, with *build, steps ...func(fixture, session)) {
	t.Helper()
	if len(all) == 0 {
		return
	}
	c, err := client.Dial(t.Context(), d.client)
	testkit.Must(t, err)
	defer c.Close()
	// t.Parallel would delay the subtests until t has returned.
	var wg sync.WaitGroup
	for _, f := range all {
		wg.Go(func() {
			t.Run(reflect.TypeOf(f).Elem().Name(), func(t *testing.T) {
				for _, step := range steps {
					step(f, session{T: t, d: d, with: with, client: c})
				}
			})
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

func decodeLines[T any](t *testing.T, printed string) (values []T) {
	t.Helper()
	for line := range strings.Lines(printed) {
		var v T
		testkit.Must(t, json.Unmarshal([]byte(line), &v))
		values = append(values, v)
	}
	return values
}

// metadataFixture stores records with keys, headers, publishers and times.
type metadataFixture struct {
	stream  client.Stream
	records []metadataRecord
}

type metadataRecord struct {
	Offset    uint64            `json:"offset"`
	Payload   string            `json:"payload"`
	Time      string            `json:"time"`
	Publisher string            `json:"publisher"`
	Key       string            `json:"key"`
	Headers   map[string]string `json:"headers"`
}

func (f *metadataFixture) write(s session) {
	n := len(f.records)
	trace := strconv.Itoa(n)
	s.felix("pub", f.stream.Name, "--idempotent", "--key-separator", "=", "--header", "trace="+trace, "--header", "empty=",
		"a="+payload(n), "b="+payload(n+1))
	for i, r := range f.read(s, n+2)[n:] {
		if r.Time == "" {
			s.Fatalf("%s: record has no time: %+v", f.stream, r)
		}
		f.records = append(f.records, metadataRecord{
			Offset: r.Offset, Time: r.Time, Payload: payload(n + i), Publisher: "developer",
			Key: []string{"a", "b"}[i], Headers: map[string]string{"trace": trace, "empty": ""},
		})
	}
}

func (f *metadataFixture) verify(s session) {
	s.equal(f.stream.Name, f.read(s, len(f.records)), f.records)
}

func (f *metadataFixture) read(s session, count int) []metadataRecord {
	records := decodeLines[metadataRecord](s.T, s.d.printAll(s.T, s.with, f.stream.Name, count))
	s.equal(f.stream.Name+": records", len(records), count)
	return records
}

// groupFixture stores two consumer groups. Group "printer" acknowledges every record. Group "workers" has a claimed
// record, a returned record, an acknowledgement above its committed offset, and dead letters.
type groupFixture struct {
	stream            client.Stream
	published         int
	claimed, returned client.Delivery
	deadLetters       []uint64
}

func (f *groupFixture) write(s session) {
	workers := s.client.Group(f.stream, "workers")
	poll := func() []client.Delivery {
		// The claims outlast the test.
		deliveries, err := workers.Poll(s.Context(), 0, client.PollOptions{MaxRecords: 100, Visibility: 12 * time.Hour})
		testkit.Must(s, err)
		return deliveries
	}
	if f.published > 0 {
		again := poll()
		s.equal(f.stream.Name+": redelivered records", len(again), 1)
		s.equal(f.stream.Name+": redelivered offset", again[0].Offset, f.returned.Offset)
		s.equal(f.stream.Name+": attempts", again[0].Attempts, f.returned.Attempts+1)
		testkit.Must(s, workers.Ack(s.Context(), again[0]))
		testkit.Must(s, workers.Ack(s.Context(), s.earlier(f.claimed)))
	}

	var payloads []string
	for range 4 {
		payloads = append(payloads, payload(f.published))
		f.published++
	}
	s.felix(append([]string{"pub", f.stream.Name, "--idempotent"}, payloads...)...)
	printed := s.felix("sub", f.stream.Name, "--group", "printer", "--count", "4")
	s.equal(f.stream.Name+": records of group printer", slices.Sorted(strings.FieldsSeq(printed)), payloads)

	deliveries := poll()
	var delivered []string
	for _, d := range deliveries {
		delivered = append(delivered, string(d.Payload))
	}
	s.equal(f.stream.Name+": records of group workers", delivered, payloads)
	f.claimed, f.returned = deliveries[0], deliveries[1]
	testkit.Must(s, workers.Nack(s.Context(), f.returned, 0))
	testkit.Must(s, workers.Ack(s.Context(), deliveries[2]))
	testkit.Must(s, workers.DeadLetter(s.Context(), deliveries[3]))
	f.deadLetters = append(f.deadLetters, deliveries[3].Offset)
}

func (f *groupFixture) verify(s session) {
	info, err := s.client.Group(f.stream, "workers").Describe(s.Context(), 0)
	testkit.Must(s, err)
	s.equal(f.stream.Name+": group workers", info, client.GroupInfo{
		Exists: true, Committed: f.claimed.Offset, InFlight: 1, Owed: 1, DeadLetters: uint64(len(f.deadLetters)),
		Tail: info.Tail, Lag: info.Lag, // both count control records
		// Only a finalized broker reports the default policy and stores copies of dead letters.
		Settings: client.GroupSettings{Policy: info.Settings.Policy}, DeadLetterBytes: info.DeadLetterBytes,
	})
	var listed []record
	testkit.Must(s, json.Unmarshal([]byte(s.felix("group", "dead-letters", f.stream.Name, "workers", "-o", "json")), &listed))
	var offsets []uint64
	for _, r := range listed {
		offsets = append(offsets, r.Offset)
	}
	s.equal(f.stream.Name+": dead letters", offsets, f.deadLetters)
}

// cacheFixture stores a cache with permanent, expiring, replaced and deleted keys, and a counter.
type cacheFixture struct {
	name    string
	writes  int
	entries map[string]cacheEntry
}

type cacheEntry struct {
	Value     string `json:"value"`
	Version   uint64 `json:"version"`
	ExpiresAt int64  `json:"expires_at_millis"`
}

func toCacheEntry(e client.CacheEntry) cacheEntry {
	entry := cacheEntry{Value: string(e.Value), Version: e.Version}
	if !e.ExpiresAt.IsZero() {
		entry.ExpiresAt = e.ExpiresAt.UnixMilli()
	}
	return entry
}

func (f *cacheFixture) write(s session) {
	f.writes++
	put := func(key string, flags ...string) {
		value := key + "/" + payload(f.writes)
		printed := s.felix(append([]string{"cache", "put", f.name, key, value}, flags...)...)
		version, err := strconv.ParseUint(strings.TrimSpace(printed), 10, 64)
		testkit.Must(s, err)
		if version <= f.entries[key].Version && f.entries[key].Value != "" {
			s.Fatalf("%s: the version of %s went from %d to %d", f.name, key, f.entries[key].Version, version)
		}
		f.entries[key] = cacheEntry{Value: value, Version: version}
	}
	if f.writes == 1 {
		put("permanent", "--if-absent")
		put("replaced")
		put("expiring", "--ttl", "24h")
		expiring := decodeLines[cacheEntry](s.T, s.felix("cache", "get", f.name, "expiring", "--json"))[0]
		if expiring.ExpiresAt == 0 {
			s.Fatalf("%s: key has no expiry: %+v", f.name, expiring)
		}
		f.entries["expiring"] = expiring
	}
	put("replaced", "--if-version", fmt.Sprint(f.entries["replaced"].Version))
	put("deleted", "--if-absent")
	s.felix("cache", "delete", f.name, "deleted")
	delete(f.entries, "deleted")
	s.felix("cache", "counter", f.name, "total", "--add", "-7")
}

func (f *cacheFixture) verify(s session) {
	cache := s.client.Cache("default", f.name)
	scanned := map[string]cacheEntry{}
	testkit.Must(s, cache.Scan(s.Context(), "", func(e client.CacheEntry) error {
		scanned[e.Key] = toCacheEntry(e)
		return nil
	}))
	s.equal(f.name, scanned, f.entries)
	// A scan reads every shard, but a get also depends on the key's routing.
	for key, want := range f.entries {
		e, _, err := cache.Get(s.Context(), key)
		testkit.Must(s, err)
		s.equal(f.name+": "+key, toCacheEntry(e), want)
	}
	s.equal(f.name+": counter", s.felix("cache", "counter", f.name, "total"), fmt.Sprintln(-7*f.writes))
}

// commitFixture stores commits that set, replace and delete state. The first commit is large enough to make a Durable
// shard write a state snapshot.
type commitFixture struct {
	stream client.Stream
	events []record
	state  map[string]client.StateValue
}

func (f *commitFixture) write(s session) {
	commit := func(changes ...client.StateChange) {
		event := payload(len(f.events))
		offset, err := s.client.Commit(s.Context(), f.stream, client.Commit{EntityKey: []byte("order"), Event: []byte(event), Changes: changes})
		testkit.Must(s, err)
		f.events = append(f.events, record{Offset: offset, Payload: event})
		for _, c := range changes {
			f.state[c.Key] = client.StateValue{Found: true, Value: c.Value, Version: offset}
			if c.Delete {
				f.state[c.Key] = client.StateValue{}
			}
		}
	}
	n := len(f.events)
	value := []byte(payload(n))
	if n == 0 {
		var large []client.StateChange
		for i := range 5 {
			large = append(large, client.StateChange{Key: fmt.Sprint("large", i), Value: slices.Repeat([]byte{byte(i)}, 450<<10)})
		}
		commit(large...)
	}
	commit(client.StateChange{Key: fmt.Sprint("key", n), Value: value}, client.StateChange{Key: "deleted", Value: value})
	commit(client.StateChange{Key: "replaced", Value: value}, client.StateChange{Key: "deleted", Delete: true})
}

func (f *commitFixture) verify(s session) {
	for _, key := range slices.Sorted(maps.Keys(f.state)) {
		got, err := s.client.State(s.Context(), f.stream, []byte("order"), key)
		testkit.Must(s, err)
		if want := f.state[key]; got.Found != want.Found || got.Version != want.Version || !slices.Equal(got.Value, want.Value) {
			s.Fatalf("%s: %s is %.40q at version %d, want %.40q at version %d", f.stream, key, got.Value, got.Version, want.Value, want.Version)
		}
	}
	s.equal(f.stream.Name, decodeLines[record](s.T, s.d.printAll(s.T, s.with, f.stream.Name, len(f.events))), f.events)
}

// trimFixture stores a shard whose oldest retained record is inside a segment.
type trimFixture struct {
	stream    client.Stream
	published int
	retained  []record
}

func (f *trimFixture) write(s session) {
	const added, retained = 260, 3
	s.d.publish(s.T, s.with, f.stream.Name, f.published, f.published+added)
	f.published += added
	records := decodeLines[record](s.T, s.d.printAll(s.T, s.with, f.stream.Name, len(f.retained)+added))
	s.equal(f.stream.Name+": records", len(records), len(f.retained)+added)
	f.retained = records[len(records)-retained:]

	s.felix("stream", "trim", f.stream.Name, "--before", fmt.Sprint(records[1].Offset))
	_, err := s.client.Trim(s.Context(), f.stream, client.Trim{Before: f.retained[0].Offset, Headers: []byte(f.headers())})
	testkit.Must(s, err)
	// Lowering the age limit makes a Durable shard punch a hole over the trimmed records.
	s.felix("stream", "update", f.stream.Name, "--retain-age", fmt.Sprint(10000-f.published, "h"))
}

func (f *trimFixture) headers() string { return fmt.Sprint("snapshot=", f.published) }

func (f *trimFixture) verify(s session) {
	s.equal(f.stream.Name, decodeLines[record](s.T, s.d.printAll(s.T, s.with, f.stream.Name, len(f.retained))), f.retained)
	oldest := f.retained[0].Offset
	_, _, err := s.client.Read(s.Context(), f.stream, client.ReadConfig{From: oldest - 1})
	tooOld, ok := errors.AsType[*client.CursorError](err)
	if !ok {
		s.Fatalf("%s: reading a trimmed record returned %v", f.stream, err)
	}
	s.equal(f.stream.Name+": error", *tooOld, client.CursorError{Reason: "too_old", Requested: oldest - 1, Available: oldest, TrimHeaders: f.headers()})
}

// retentionFixture stores a shard whose size limit discarded records and was then raised. The records are still in the
// segment, and only the start mark hides them.
type retentionFixture struct {
	stream   client.Stream
	retained []record
}

func (f *retentionFixture) write(s session) {
	const published = 330 // exceeds the limit by too little for retention to punch a hole
	if f.retained != nil {
		return
	}
	s.d.publish(s.T, s.with, f.stream.Name, 0, published)
	s.felix("stream", "update", f.stream.Name, "--retain-bytes", "64KiB")
	testkit.Retry(s, "retention discards the first record", pollInterval, func(ctx context.Context) error {
		_, _, err := s.client.Read(ctx, f.stream, client.ReadConfig{MaxRecords: 1})
		if _, ok := errors.AsType[*client.CursorError](err); !ok {
			return errors.Join(errors.New("no too_old error"), err)
		}
		return nil
	})
	s.felix("stream", "update", f.stream.Name, "--retain-bytes", "1GiB")
	f.retained = decodeLines[record](s.T, s.d.printAll(s.T, s.with, f.stream.Name, 1))
	if len(f.retained) == 0 || len(f.retained) == published {
		s.Fatalf("%s: retained %d of %d records", f.stream, len(f.retained), published)
	}
}

func (f *retentionFixture) verify(s session) {
	s.equal(f.stream.Name, decodeLines[record](s.T, s.d.printAll(s.T, s.with, f.stream.Name, len(f.retained))), f.retained)
}
