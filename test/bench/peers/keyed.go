package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// keyedBatch is the number of records in a saturating publish. Two batches are in flight.
	keyedBatch = 1000
	// keyedTicks is the number of publishes per second at a fixed rate.
	keyedTicks = 100
)

// keyedServer is a server whose subscribers each follow one key. Its connections last until the process exits.
type keyedServer interface {
	start(context.Context, options) error
	// subscribe opens a connection, and returns when it follows the key. deliver receives nil for each record, or an error.
	subscribe(ctx context.Context, key string, deliver func(error)) error
	// publish returns when the server has accepted one record for each key.
	publish(ctx context.Context, keys []string, payload []byte) error
	usage() (usage, error)
	pid() int
	// stop must be called even if start failed.
	stop()
}

var _ = register("keyed", func(f *flag.FlagSet) scenario {
	name := f.String("server", "nats", "felix-tcp, felix-websocket, nats or centrifuge")
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	fanout := f.Int("fanout", 10000, "number of connections, which each follow another key")
	keys := f.Int("keys", 100000, "number of keys, among which each record's is chosen at random")
	rate := f.Int("rate", 0, "records per second; 0 saturates the server")
	return func(ctx context.Context, o options) (metrics, error) {
		server := map[string]keyedServer{
			"felix-tcp": &felixKeys{binary: *felix}, "felix-websocket": &felixKeys{binary: *felix, webSocket: true},
			"nats": &natsSubjects{}, "centrifuge": &centrifugeChannels{},
		}[*name]
		if server == nil || *fanout < 1 || *keys < *fanout || *rate < 0 {
			return nil, errors.New("--server must be known, --fanout from 1 to --keys, and --rate not negative")
		}
		defer server.stop()
		l := &keyedLoad{
			options: o, server: server, keys: *keys, rate: *rate, random: rand.New(rand.NewPCG(1, 1)),
			expected: make([]int64, *fanout), received: make([]atomic.Int64, *fanout), sentAt: make([][]time.Time, *fanout),
		}
		return l.measure(ctx)
	}
})

type keyedLoad struct {
	options
	server     keyedServer
	keys, rate int
	random     *rand.Rand

	expected  []int64 // records published for each subscriber
	received  []atomic.Int64
	matched   int64 // sum of expected
	delivered atomic.Int64
	failure   atomic.Pointer[error]

	mu        sync.Mutex
	sentAt    [][]time.Time   // for each subscriber, when its undelivered records were published
	latencies []time.Duration // from the start of a batch's publish to each delivery
}

func keyName(i int) string { return "user" + strconv.Itoa(i) }

func (l *keyedLoad) measure(ctx context.Context) (metrics, error) {
	if err := l.server.start(ctx, l.options); err != nil {
		return nil, err
	}
	if err := inParallel(sseDialers, func(worker int) (err error) {
		for i := worker; i < len(l.received) && err == nil; i += sseDialers {
			err = l.server.subscribe(ctx, keyName(i), func(err error) { l.count(i, err) })
		}
		return err
	}); err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	if err := l.publishFor(ctx, l.warmup); err != nil {
		return nil, err
	}
	first := l.matched
	l.takeLatencies()
	before, beforeErr := l.server.usage()
	err := l.publishFor(ctx, l.duration)
	after, afterErr := l.server.usage()
	peak, peakErr := peakRSS(l.server.pid())
	deliveries := float64(l.matched - first)
	m := metrics{
		"msgs_per_s": deliveries / after.At.Sub(before.At).Seconds(), "broker_rss_bytes": float64(after.RSS), "broker_peak_rss_bytes": float64(peak),
		"broker_cpu_s_per_mdeliveries": (after.CPU - before.CPU).Seconds() * 1e6 / deliveries,
	}
	m.addPercentiles("_us", l.takeLatencies())
	return m, errors.Join(err, beforeErr, afterErr, peakErr)
}

func (l *keyedLoad) takeLatencies() (taken []time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken, l.latencies = l.latencies, nil
	return taken
}

func (l *keyedLoad) count(subscriber int, err error) {
	if err != nil {
		l.failure.CompareAndSwap(nil, new(fmt.Errorf("subscriber %d: %w", subscriber, err)))
		return
	}
	l.mu.Lock()
	if sent := l.sentAt[subscriber]; len(sent) > 0 { // publishFor reports a surplus record
		l.latencies, l.sentAt[subscriber] = append(l.latencies, time.Since(sent[0])), sent[1:]
	}
	l.mu.Unlock()
	l.received[subscriber].Add(1)
	l.delivered.Add(1)
}

// publishFor publishes for the duration d, and at least one batch. It returns when each subscriber has its records.
func (l *keyedLoad) publishFor(ctx context.Context, d time.Duration) error {
	keys := make([]string, cmp.Or((l.rate+keyedTicks-1)/keyedTicks, keyedBatch))
	payload := fmt.Appendf(nil, `"%s"`, bytes.Repeat([]byte("x"), max(l.size-2, 0))) // centrifuge requires JSON
	for batches, start := 1, time.Now(); batches == 1 || time.Since(start) < d; batches++ {
		earlier, now := l.matched, time.Now()
		l.mu.Lock()
		for i := range keys {
			key := l.random.IntN(l.keys)
			if keys[i] = keyName(key); key < len(l.expected) {
				l.expected[key]++
				l.matched++
				l.sentAt[key] = append(l.sentAt[key], now)
			}
		}
		l.mu.Unlock()
		if err := l.server.publish(ctx, keys, payload); err != nil {
			return err
		}
		if l.rate > 0 {
			time.Sleep(time.Until(start.Add(time.Duration(batches*len(keys)) * time.Second / time.Duration(l.rate))))
		} else if err := l.awaitDeliveries(earlier); err != nil {
			return err
		}
	}
	if err := l.awaitDeliveries(l.matched); err != nil {
		return err
	}
	for i, want := range l.expected {
		if got := l.received[i].Load(); got != want {
			return fmt.Errorf("subscriber %d received %d records instead of %d", i, got, want)
		}
	}
	return nil
}

func (l *keyedLoad) awaitDeliveries(n int64) error {
	err := pollUntil("deliveries", func() bool { return l.delivered.Load() >= n || l.failure.Load() != nil })
	if failure := l.failure.Load(); failure != nil {
		return *failure
	}
	return err
}

// peakRSS returns the largest resident set that a process has had, in bytes.
func peakRSS(pid int) (int, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var kib int
	_, value, _ := bytes.Cut(status, []byte("VmHWM:"))
	_, err = fmt.Sscan(string(value), &kib)
	return kib << 10, err
}
