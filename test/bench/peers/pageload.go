package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// maxPriceUpdates is the number of updates that are prepared for --rate. They repeat afterwards.
const maxPriceUpdates = 1 << 17

var _ = register("page-load", func(f *flag.FlagSet) scenario {
	l := &pageLoad{}
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	shards := f.Int("shards", 1, "number of shards")
	transports := f.String("transports", "sse,websocket", "the transports, which each load plain and compressed")
	repeat := f.Int("repeat", 5, "number of turns of each kind")
	f.IntVar(&l.pages, "pages", 1000, "number of pages, which each load all keys over their own connection")
	f.IntVar(&l.keys, "keys", 2000, "number of keys")
	f.IntVar(&l.concurrency, "concurrency", 32, "number of pages that load at once; they share this process's CPU")
	f.IntVar(&l.rate, "rate", 0, "updates of random keys per second during the load; a page then leaves when it has loaded")
	return func(ctx context.Context, o options) (metrics, error) {
		if min(*shards, *repeat, l.pages, l.keys, l.concurrency) < 1 || l.rate < 0 {
			return nil, errors.New("--shards, --repeat, --pages, --keys and --concurrency must be positive, and --rate at least 0")
		}
		if err := os.Unsetenv("GOGC"); err != nil { // the broker would inherit it
			return nil, err
		}
		l.server = newFelixTable(*felix, true, 0)
		l.server.durableShards, l.server.compression = *shards, true
		defer l.server.stop()
		if err := l.prepare(ctx, o); err != nil {
			return nil, err
		}
		m := metrics{}
		for transport := range strings.SplitSeq(*transports, ",") {
			if transport != "sse" && transport != "websocket" {
				return nil, fmt.Errorf("--transports: %q is unknown", transport)
			}
			if err := l.compare(ctx, transport, *repeat, m); err != nil {
				return nil, fmt.Errorf("%s: %w", transport, err)
			}
		}
		return m, nil
	}
})

// pageLoad measures pages that load a table of JSON prices, with and without compression.
type pageLoad struct {
	server                         *felixTable
	pages, keys, concurrency, rate int
	prices                         []price // by the number of the update; the first ones write each key once
	updates                        int     // the number of updates that followed those
}

type price struct {
	key     int
	value   []byte
	escaped []byte // value as it appears in an event
}

func priceJSON(n, key int, random *rand.Rand) []byte {
	bid := 1000 * random.Float64()
	return fmt.Appendf(nil, `{"seq":%d,"symbol":"SYM%04d","bid":%.2f,"ask":%.2f,"volume":%d,"currency":%q}`,
		n, key, bid, bid+random.Float64(), random.IntN(1000000), []string{"EUR", "USD", "GBP"}[key%3])
}

// prepare starts the broker and publishes each key in a batch of its own, so that the records have different times.
func (l *pageLoad) prepare(ctx context.Context, o options) error {
	random := rand.New(rand.NewPCG(1, 1))
	for n := range l.keys + maxPriceUpdates {
		key := n
		if n >= l.keys {
			key = random.IntN(l.keys)
		}
		value := priceJSON(n, key, random)
		l.prices = append(l.prices, price{key, value, strconv.AppendQuote(nil, string(value))})
	}
	if err := l.server.start(ctx, o); err != nil {
		return err
	}
	for _, p := range l.prices[:l.keys] {
		if err := errors.Join(l.server.put(ctx, keyName(p.key), p.value), l.server.flush(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// compare runs pairs of turns in alternating order. It adds the medians, and the range of the pairs' ratios.
func (l *pageLoad) compare(ctx context.Context, transport string, repeat int, m metrics) error {
	samples, order := map[string][]float64{}, []string{"plain", "compressed"}
	for range repeat {
		pair := metrics{}
		for _, name := range order {
			kind := pageKind{webSocket: transport == "websocket", compressed: name == "compressed"}
			if err := l.takeTurn(ctx, name, kind, pair); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		slices.Reverse(order)
		pair["cpu_ratio"] = pair["compressed.broker_cpu_s"] / pair["plain.broker_cpu_s"]
		pair["bytes_ratio"] = pair["compressed.bytes_per_page"] / pair["plain.bytes_per_page"]
		for key, value := range pair {
			samples[key] = append(samples[key], value)
		}
	}
	for key, values := range samples {
		slices.Sort(values)
		n, name := len(values), transport+"."+key
		m[name] = (values[(n-1)/2] + values[n/2]) / 2
		if strings.HasSuffix(key, "_ratio") {
			m[name+".lowest"], m[name+".highest"] = values[0], values[n-1]
		}
	}
	return nil
}

// takeTurn restarts the broker, so that its caches are empty. It connects the pages, and then measures their loads.
func (l *pageLoad) takeTurn(ctx context.Context, name string, kind pageKind, m metrics) error {
	if err := l.server.restart(ctx); err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var received atomic.Int64
	pages := make([]*page, l.pages)
	err := inParallel(sseDialers, func(worker int) (err error) {
		for i := worker; i < l.pages && err == nil; i += sseDialers {
			pages[i], err = l.server.connectPage(ctx, kind, &received)
		}
		return err
	})
	if err != nil {
		return err
	}
	stopUpdates, err := l.startUpdates(ctx)
	if err != nil {
		return err
	}
	received.Store(0)
	err = m.addPhase(name, l.server, func() error {
		return inParallel(l.concurrency, func(worker int) (err error) {
			for i := worker; i < l.pages && err == nil; i += l.concurrency {
				err = l.load(pages[i])
			}
			return err
		})
	})
	m[name+".bytes_per_page"] = float64(received.Load()) / float64(l.pages)
	return errors.Join(err, stopUpdates())
}

// startUpdates publishes at l.rate until stop is called.
func (l *pageLoad) startUpdates(ctx context.Context) (stop func() error, _ error) {
	if l.rate == 0 {
		return func() error { return nil }, nil
	}
	closePublisher, err := l.server.openPublisher(ctx)
	if err != nil {
		return nil, err
	}
	var stopped atomic.Bool
	done := make(chan error, 1)
	go func() {
		var err error
		for i, start := 1, time.Now(); err == nil && !stopped.Load(); i++ {
			p := l.prices[l.keys+l.updates%maxPriceUpdates]
			l.updates++
			err = l.server.put(ctx, keyName(p.key), p.value)
			time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(l.rate))))
		}
		done <- errors.Join(err, l.server.flush(ctx), closePublisher())
	}()
	return func() error {
		stopped.Store(true)
		return <-done
	}, nil
}

// load reads a page's table, and verifies that it has a published value for every key.
func (l *pageLoad) load(p *page) error {
	events, err := p.subscribe("?format=json&latest_per_key=true", tableCredit)
	if err != nil {
		return err
	}
	if l.rate > 0 { // following the updates would cost more than the load
		defer p.close()
	}
	loaded := make([]bool, l.keys)
	lines := bufio.NewScanner(events)
	lines.Buffer(make([]byte, 16<<10), maxTableValue)
	notice := ""
	for lines.Scan() {
		line := lines.Bytes()
		if string(line) == "event: synced" {
			if missing := slices.Index(loaded, false); missing >= 0 {
				return fmt.Errorf("the table lacks the key %s", keyName(missing))
			}
			return nil
		}
		fields, payload, isRecord := bytes.Cut(line, []byte(`,"payload":`))
		if !isRecord {
			if bytes.HasPrefix(line, []byte("data: ")) {
				notice = string(line)
			}
			continue
		}
		number, _, _ := bytes.Cut(bytes.TrimPrefix(payload, []byte(`"{\"seq\":`)), []byte(","))
		n, err := strconv.ParseUint(string(number), 10, 31)
		if err != nil || int(n) >= len(l.prices) {
			return fmt.Errorf("the record %s was not published", line)
		}
		want := l.prices[n]
		if !bytes.HasPrefix(payload, want.escaped) || string(textAfter(fields, `"key":"`)) != keyName(want.key) {
			return fmt.Errorf("the record %s differs from the published %s", line, want.value)
		}
		loaded[want.key] = true
	}
	return errors.Join(fmt.Errorf("the event stream ended; its last notice had %s", notice), lines.Err())
}
