//go:build chaos

package process

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/workload"
)

const (
	// overloadVariable is how long the overload continues once the caches are full. The test needs permission to create
	// cgroups, so it runs only if the variable is set.
	overloadVariable = "FELIX_OVERLOAD_FOR"

	cgroupBytes  = 512 << 20
	cacheRefused = "cache put: no memory for state"

	overloadCaches      = 15 // of the default size, 64 MiB
	overloadValueBytes  = 500 << 10
	overloadStreams     = 40 // of 32 shards
	overloadConnections = 3000
	overloadReplays     = 40
	largeRecordBytes    = 16<<20 - 4<<10
	maxLargeRecords     = 16 // per stream, so that they can be read again quickly
)

// Brokers with a real memory limit refuse work beyond their budget, are not killed, lose nothing and restart.
func TestOverloadUnderMemoryLimit(t *testing.T) {
	if os.Getenv(overloadVariable) == "" {
		t.Skip("run 'make test-memory', which creates cgroups")
	}
	duration, err := time.ParseDuration(os.Getenv(overloadVariable))
	testkit.Must(t, err)
	t.Run("standalone", func(t *testing.T) { runOverload(t, 1, duration) })
	t.Run("cluster", func(t *testing.T) { runOverload(t, 3, duration) })
}

func runOverload(t *testing.T, brokers int, duration time.Duration) {
	c, configs := prepare(t, brokers, steady, func(cfg *broker.Config) {
		cfg.Streams, cfg.Cluster.Groups, cfg.Limits.MemoryBytes = broker.StreamDefaults{}, 0, 0
		if brokers == 1 {
			cfg.Cluster = nil
		}
	})
	var cgroups []*memoryCgroup
	for _, cfg := range configs {
		g := newMemoryCgroup(t, cgroupBytes)
		p := newMember(c, cfg, g.Launcher()...)
		c.Members, cgroups = append(c.Members, p), append(cgroups, g)
	}
	requireAlive := func(when string) {
		t.Helper()
		for i, g := range cgroups {
			if exited, err := c.Members[i].ExitStatus(); exited || g.oomKills(t) > 0 {
				t.Fatalf("%s: broker %s has exited (%v) with %d OOM kills", when, c.Members[i].NodeID(), err, g.oomKills(t))
			}
		}
		for i, m := range c.Members {
			t.Logf("%s: broker %s peaked at %d MiB resident", when, m.NodeID(), peakMemory(t, processOf(c.Members[i]))>>20)
		}
	}
	o := &overload{Cluster: c, durabilities: []string{"Durable"}, outcomes: map[string]int{}, records: map[string]map[uint64]storedRecord{}, keys: map[string][]int{}}
	c.StartAll()
	if brokers > 1 {
		c.UntilInSync()
		o.durabilities = append(o.durabilities, "Quorum")
	}
	o.prepare()
	o.run(duration)
	for _, outcome := range slices.Sorted(maps.Keys(o.outcomes)) {
		t.Logf("%7d %s", o.outcomes[outcome], outcome)
	}
	requireAlive("overload")
	for _, outcome := range []string{"cache put: ok", cacheRefused, "connect: ok", "large record: ok", "replay: ok", "small record: ok"} {
		if o.outcomes[outcome] == 0 {
			t.Errorf("no request had the outcome %q", outcome)
		}
	}

	for _, m := range c.Members {
		m.Kill()
	}
	c.StartAll()
	o.verify()
	requireAlive("restart")
}

// overload drives every kind of memory use at once, and remembers what the brokers acknowledged.
type overload struct {
	*chaoskit.Cluster
	durabilities []string

	mu       sync.Mutex
	outcomes map[string]int                     // number of requests by kind and result
	records  map[string]map[uint64]storedRecord // by stream and offset
	keys     map[string][]int                   // by cache
}

type storedRecord struct{ id, size int }

// filled returns size bytes that identify id.
func filled(id, size int) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%016d", id), size/16)
}

func overloadCache(i int) string { return "cache" + strconv.Itoa(i%overloadCaches) }

func (o *overload) durability(i int) string { return o.durabilities[i%len(o.durabilities)] }

func (o *overload) prepare() {
	for i := range overloadCaches {
		_, _, err := o.AnyAdmin().CreateCache(o.T.Context(), admin.CacheSpec{CacheName: chaoskit.AdminName(overloadCache(i)).CacheName(), Durability: o.durability(i)}, "")
		testkit.Must(o.T, err)
	}
	for _, durability := range o.durabilities {
		for _, name := range []string{"small" + durability, "large" + durability} {
			o.Create(name, durability, func(s *admin.StreamSpec) { s.Retention.MaxBytes = 16 << 30 })
			o.records[name] = map[uint64]storedRecord{}
		}
	}
	o.Create("wide", "Memory", func(s *admin.StreamSpec) { s.Shards = 32 })
	o.Create("idle", "Memory")
}

// note counts the result of a request and reports whether it succeeded. A failure must be a refusal that the client
// can retry, or a timeout or lost connection, which an overloaded host can cause.
func (o *overload) note(ctx context.Context, kind string, err error) bool {
	result := "ok"
	clientErr, fromClient := errors.AsType[*client.Error](err)
	adminErr, fromAdmin := errors.AsType[*admin.Error](err)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return false
	case fromClient && clientErr.Reason == "memory_full" && strings.Contains(clientErr.Message, "shard state"):
		result = "no memory for state"
	case fromClient && clientErr.Code != 0 && clientErr.Code != wire.CodeInternal && clientErr.Retry != wire.RetryFatal:
		result = clientErr.Code.String() + " " + clientErr.Reason
	case fromAdmin && adminErr.Code != admin.CodeInternal:
		result = fmt.Sprint(adminErr.Code)
	case errors.Is(err, client.ErrRetryable), errors.Is(err, client.ErrOutcomeUnknown):
		result = "timeout or lost connection"
	default:
		result = "unexpected error"
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	outcome := kind + ": " + result
	if o.outcomes[outcome]++; o.outcomes[outcome] == 1 && err != nil {
		o.T.Logf("first %s: %v", outcome, err)
		if result == "unexpected error" {
			o.T.Fail()
		}
	}
	return err == nil
}

func pauseFor(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// patient keeps connections open while the test's own load starves the brokers of CPU.
func patient(cfg *client.Config) {
	cfg.IdleTimeout, cfg.KeepAlive, cfg.DialTimeout = time.Minute, 20*time.Second, 10*time.Second
	cfg.SilenceTimeout = 30 * time.Second
}

func (o *overload) client(i int) *client.Client {
	return o.Dial(o.Members[i%len(o.Members)], patient, func(cfg *client.Config) {
		cfg.RequestTimeout = 5 * time.Second
		if i%2 == 1 {
			cfg.Transport = "tcp"
		}
	})
}

func (o *overload) run(duration time.Duration) {
	var workers []func(context.Context)
	add := func(n int, work func(ctx context.Context, cl *client.Client, worker int)) {
		for i := range n {
			cl := o.client(len(workers))
			workers = append(workers, func(ctx context.Context) { work(ctx, cl, i) })
		}
	}
	add(overloadCaches, o.fillCache)
	add(2, o.fillRings)
	add(1, o.createShards)
	add(4, o.connect)
	add(len(o.durabilities), o.publishSmall)
	add(4, o.publishLarge)
	add(overloadReplays, o.replay)
	ctx, cancel := context.WithCancel(o.T.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, work := range workers {
		running.Go(func() { work(ctx) })
	}
	for began := time.Now(); o.count(cacheRefused) == 0 && time.Since(began) < chaoskit.WaitTimeout; {
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(duration)
	for _, m := range o.Members {
		logMemory(o.Cluster, m)
	}
}

func (o *overload) count(outcome string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.outcomes[outcome]
}

// logMemory logs a broker's memory by purpose, and the runtime's figures for comparison.
func logMemory(c *chaoskit.Cluster, m chaoskit.Member) {
	api := c.Admin(m)
	req, err := http.NewRequestWithContext(c.T.Context(), http.MethodGet, api.BaseURL+"/metrics", nil)
	testkit.Must(c.T, err)
	req.Header.Set("Authorization", "Bearer "+api.Token)
	resp, err := api.HTTP.Do(req)
	if err != nil {
		c.T.Errorf("broker %s does not respond: %v", m.NodeID(), err)
		return
	}
	defer resp.Body.Close()
	var figures []string
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if match := memorySeries.FindStringSubmatch(lines.Text()); match != nil {
			n, err := strconv.ParseFloat(match[3], 64)
			testkit.Must(c.T, err)
			figures = append(figures, fmt.Sprintf("%s %.0f", match[1]+match[2], n/(1<<20)))
		}
	}
	c.T.Logf("broker %s, in MiB: %s", m.NodeID(), strings.Join(figures, ", "))
}

var memorySeries = regexp.MustCompile(`^(?:felix_memory_used_bytes\{purpose="(\w+)"\}|go_memstats_(heap_alloc|next_gc|stack_sys)_bytes) (\S+)$`)

// fillCache adds keys to one cache, and overwrites keys after each refusal.
func (o *overload) fillCache(ctx context.Context, cl *client.Client, worker int) {
	name := overloadCache(worker)
	var keys []int
	put := func(kind string, key int) bool {
		_, err := cl.Cache(workload.Namespace, name).Put(ctx, strconv.Itoa(key), filled(key, overloadValueBytes), 0)
		return o.note(ctx, kind, err)
	}
	for key := 0; ctx.Err() == nil; key++ {
		if put("cache put", key) {
			keys = append(keys, key)
			continue
		}
		for _, old := range keys[:min(len(keys), 20)] {
			put("cache overwrite", old)
		}
		pauseFor(ctx, 100*time.Millisecond)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.keys[name] = keys
}

// fillRings publishes to every shard of a Memory stream whose rings may together hold 2 GiB.
func (o *overload) fillRings(ctx context.Context, cl *client.Client, _ int) {
	payload := filled(0, 512<<10)
	for i := 0; ctx.Err() == nil; i++ {
		_, err := cl.Publish(ctx, workload.Stream("wide"), client.Message{Key: []byte(strconv.Itoa(i)), Payload: payload})
		o.note(ctx, "ring record", err)
		pauseFor(ctx, 10*time.Millisecond)
	}
}

func (o *overload) createShards(ctx context.Context, cl *client.Client, _ int) {
	for i := 0; i < overloadStreams && ctx.Err() == nil; i++ {
		spec := admin.StreamSpec{Name: chaoskit.AdminName("shards" + strconv.Itoa(i)), Durability: "Memory", Shards: 32}
		if i%4 == 3 {
			spec.Durability = o.durability(i / 4)
		}
		if _, _, err := o.AnyAdmin().CreateStream(ctx, spec, ""); !o.note(ctx, "create stream", err) {
			continue
		}
		for key := range 16 {
			_, err := cl.Publish(ctx, workload.Stream(spec.Stream), client.Message{Key: []byte(strconv.Itoa(key)), Payload: filled(key, 4<<10)})
			o.note(ctx, "shard record", err)
		}
	}
}

// connect opens connections with one subscription each, and closes them when ctx ends.
func (o *overload) connect(ctx context.Context, _ *client.Client, worker int) {
	var closing sync.WaitGroup
	defer closing.Wait()
	for i := 0; i < overloadConnections/4 && ctx.Err() == nil; i++ {
		cfg := o.ClientConfig(o.Members[(worker+i)%len(o.Members)])
		patient(&cfg)
		cl, err := client.Dial(ctx, cfg)
		if !o.note(ctx, "connect", err) {
			pauseFor(ctx, 100*time.Millisecond)
			continue
		}
		closing.Go(func() {
			_, err := cl.Subscribe(ctx, workload.Stream("idle"), client.SubscribeConfig{})
			o.note(ctx, "subscribe", err)
			<-ctx.Done()
			_ = cl.Close() // the broker may have closed the connection
		})
	}
}

// publish stores one record and remembers it if it is acknowledged. It returns the number of such records in the stream.
func (o *overload) publish(ctx context.Context, cl *client.Client, kind, stream string, r storedRecord) int {
	receipt, err := cl.Publish(ctx, workload.Stream(stream), client.Message{Payload: filled(r.id, r.size)})
	acknowledged := o.note(ctx, kind, err)
	o.mu.Lock()
	defer o.mu.Unlock()
	if acknowledged {
		if other, used := o.records[stream][receipt.Offset]; used || !receipt.HasOffset {
			o.T.Errorf("%s: record %d has the receipt %+v, as has record %d", stream, r.id, receipt, other.id)
		}
		o.records[stream][receipt.Offset] = r
	}
	return len(o.records[stream])
}

func (o *overload) publishSmall(ctx context.Context, cl *client.Client, worker int) {
	for id := 0; ctx.Err() == nil; id++ {
		o.publish(ctx, cl, "small record", "small"+o.durability(worker), storedRecord{id, 1 << 10})
		pauseFor(ctx, 5*time.Millisecond)
	}
}

func (o *overload) publishLarge(ctx context.Context, cl *client.Client, worker int) {
	for i, stored := 0, 0; ctx.Err() == nil && stored < maxLargeRecords; i++ {
		stored = o.publish(ctx, cl, "large record", "large"+o.durability(worker), storedRecord{worker<<20 + i, largeRecordBytes})
		pauseFor(ctx, time.Duration(i)*time.Second) // the later records arrive when memory is full
	}
}

// replay reads the large records slowly, and starts again after an error.
func (o *overload) replay(ctx context.Context, cl *client.Client, worker int) {
	for pauseFor(ctx, time.Duration(worker)*250*time.Millisecond); ctx.Err() == nil; pauseFor(ctx, time.Second) {
		sub, err := cl.Subscribe(ctx, workload.Stream("large"+o.durability(worker)), client.SubscribeConfig{Start: client.Earliest()})
		if !o.note(ctx, "replay subscribe", err) {
			continue
		}
		for ok := true; ok; pauseFor(ctx, 10*time.Second) {
			_, err = sub.Next(ctx)
			ok = o.note(ctx, "replay", err) && ctx.Err() == nil
		}
		_ = sub.Close() // the subscription has already failed or been cancelled
	}
}

// verify reads every acknowledged record and key, and checks that deleting a cache lets writes resume.
func (o *overload) verify() {
	ctx, cancel := context.WithTimeout(o.T.Context(), 2*chaoskit.WaitTimeout)
	defer cancel()
	cl := o.Dial(o.Members[0], patient)
	for stream, records := range o.records {
		sub, err := o.Attach(ctx, cl, stream, client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(o.T, err)
		for len(records) > 0 {
			e, err := sub.Next(ctx)
			if err != nil {
				o.T.Fatalf("%s: %d acknowledged records are missing: %v", stream, len(records), err)
			}
			if r, ok := records[e.Offset]; ok && !bytes.Equal(e.Payload, filled(r.id, r.size)) {
				o.T.Errorf("%s: offset %d has %.16q, want record %d", stream, e.Offset, e.Payload, r.id)
			}
			delete(records, e.Offset)
		}
		testkit.Must(o.T, sub.Close())
	}
	for name, keys := range o.keys {
		for _, key := range keys {
			e, _, err := cl.Cache(workload.Namespace, name).Get(ctx, strconv.Itoa(key))
			if err != nil || !bytes.Equal(e.Value, filled(key, overloadValueBytes)) {
				o.T.Fatalf("%s: key %d has %.16q: %v", name, key, e.Value, err)
			}
		}
	}
	for i := 1; i < overloadCaches; i++ {
		testkit.Must(o.T, o.AnyAdmin().DeleteCache(ctx, chaoskit.AdminName(overloadCache(i)).CacheName(), admin.StreamCondition{}))
	}
	_, err := cl.Cache(workload.Namespace, overloadCache(0)).Put(ctx, "new", filled(0, overloadValueBytes), 0)
	testkit.Must(o.T, err)
}
