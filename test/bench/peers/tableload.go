package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// storedRecordOverhead is a generous estimate of what a log stores beside a value.
const storedRecordOverhead = 64

var _ = register("table-load", func(f *flag.FlagSet) scenario {
	l := &tableLoad{}
	readers := f.String("readers", "nats,felix-quic,felix-tcp,felix-websocket", "the kinds of client, which take turns")
	f.IntVar(&l.repeat, "repeat", 3, "number of turns of each kind")
	f.IntVar(&l.clients, "clients", 1000, "number of clients, which each load all keys over their own connection")
	f.IntVar(&l.concurrency, "concurrency", 32, "number of clients that load at once; they share this process's CPU")
	f.IntVar(&l.total, "updates", 1000000, "number of updates before the first turn")
	f.BoolVar(&l.restart, "restart", true, "restart the server before each turn; --warmup is the pause after that")
	keys := f.Int("keys", 1000, "number of keys")
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	compaction := f.Bool("compaction", true, "compact Felix's stream; otherwise its first scan reads every update")
	memoryLimit := f.Int("memory-limit", 0, "Felix's limits.memory_bytes; 0 selects the default")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		if l.repeat < 1 || l.clients < 1 || l.concurrency < 1 || l.total < *keys {
			return nil, errors.New("--repeat, --clients and --concurrency must be positive, and --updates at least --keys")
		}
		if l.updates, err = newUpdates(*keys, o.size); err != nil {
			return nil, err
		}
		if err := os.Unsetenv("GOGC"); err != nil { // the servers would inherit it
			return nil, err
		}
		ours, theirs := newFelixTable(*felix, *compaction, *memoryLimit), &natsTable{}
		defer ours.stop()
		defer theirs.stop()
		l.servers = map[string]tableServer{quicReader: ours, tcpReader: ours, webSocketReader: ours, natsReader: theirs}
		l.readers, l.pause = strings.Split(*readers, ","), o.warmup
		if i := slices.IndexFunc(l.readers, func(name string) bool { return l.servers[name] == nil }); i >= 0 {
			return nil, fmt.Errorf("--readers: %q is unknown", l.readers[i])
		}
		m := metrics{}
		for _, s := range []struct {
			name   string
			server tableServer
		}{{"felix", ours}, {"nats", theirs}} {
			if slices.ContainsFunc(l.readers, func(name string) bool { return l.servers[name] == s.server }) {
				if err := l.prepare(ctx, o, s.server, m, s.name+".publish"); err != nil {
					return nil, err
				}
			}
		}
		return m, l.takeTurns(ctx, m)
	}
})

// tableLoad measures servers whose first subscribers load the current values.
type tableLoad struct {
	*updates
	servers                map[string]tableServer // by the reader's name
	readers                []string
	repeat, clients, total int
	concurrency            int
	restart                bool
	pause                  time.Duration
}

// addPhase runs work, and adds its duration, the server's CPU time, and the server's peak RSS since it started.
func (m metrics) addPhase(name string, s tableServer, work func() error) error {
	before, beforeErr := s.usage()
	err := work()
	after, afterErr := s.usage()
	peak, peakErr := peakRSS(s.pid())
	if err := errors.Join(err, beforeErr, afterErr, peakErr); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	m[name+".broker_cpu_s"], m[name+".elapsed_s"] = (after.CPU - before.CPU).Seconds(), after.At.Sub(before.At).Seconds()
	m[name+".broker_peak_rss_bytes"] = float64(peak)
	return nil
}

// prepare starts a server and publishes the updates. Both servers remove superseded values in this phase.
func (l *tableLoad) prepare(ctx context.Context, o options, s tableServer, m metrics, phase string) error {
	if err := s.start(ctx, o); err != nil {
		return err
	}
	return m.addPhase(phase, s, func() error {
		if err := l.publish(ctx, s, 0, l.total); err != nil {
			return err
		}
		return s.awaitCompaction(ctx, l.keys*(l.size+storedRecordOverhead))
	})
}

// takeTurns runs every reader's turns, and reverses their order between repetitions. It adds the median of each time
// and ratio, and the maximum of the other results.
func (l *tableLoad) takeTurns(ctx context.Context, m metrics) error {
	samples := map[string][]float64{}
	for range l.repeat {
		turns := map[string]metrics{}
		for _, name := range l.readers {
			turns[name] = metrics{}
			if err := l.takeTurn(ctx, name, turns[name]); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		slices.Reverse(l.readers)
		for name, turn := range turns {
			if peer := turns[natsReader]; peer != nil && name != natsReader {
				for _, phase := range []string{"load", "total"} {
					turn[phase+".cpu_ratio"] = turn[phase+".broker_cpu_s"] / peer[phase+".broker_cpu_s"]
				}
			}
			for key, value := range turn {
				samples[name+"."+key] = append(samples[name+"."+key], value)
			}
		}
	}
	for key, values := range samples {
		slices.Sort(values)
		n := len(values)
		median, highest := (values[(n-1)/2]+values[n/2])/2, values[n-1]
		switch {
		case strings.HasSuffix(key, "_ratio"):
			m[key], m[key+".lowest"], m[key+".highest"] = median, values[0], highest
		case strings.HasSuffix(key, "_s"):
			m[key] = median
		default:
			m[key] = highest
		}
	}
	return nil
}

func (l *tableLoad) takeTurn(ctx context.Context, name string, m metrics) error {
	s := l.servers[name]
	if l.restart {
		if err := s.restart(ctx); err != nil {
			return fmt.Errorf("restart: %w", err)
		}
		time.Sleep(l.pause)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	readers, disconnects, records := make([]tableReader, l.clients), make([]func(), l.clients), make([]int, l.clients)
	err := m.addPhase("connect", s, func() error {
		return inParallel(sseDialers, func(worker int) (err error) {
			for i := worker; i < l.clients && err == nil; i += sseDialers {
				readers[i], disconnects[i], err = s.connectReader(ctx, name)
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	err = m.addPhase("load", s, func() error {
		return inParallel(l.concurrency, func(worker int) (err error) {
			for i := worker; i < l.clients && err == nil; i += l.concurrency {
				records[i], err = l.load(ctx, readers[i])
			}
			return err
		})
	})
	m["total.broker_cpu_s"] = m["connect.broker_cpu_s"] + m["load.broker_cpu_s"]
	m["max_records_per_client"] = float64(slices.Max(records))
	return errors.Join(err, s.addResults(ctx, m), inParallel(l.clients, func(i int) error {
		disconnects[i]()
		return nil
	}))
}

// load reads the current values and verifies all of them. It returns the number of records received.
func (l *tableLoad) load(ctx context.Context, read tableReader) (records int, _ error) {
	table := slices.Repeat([]int32{-1}, l.keys)
	err := read(ctx, true, func(key string, value []byte) error {
		n, err := l.identify(key, value)
		table[n%l.keys] = int32(n)
		records++
		return err
	})
	if err != nil {
		return 0, err
	}
	for key, got := range table {
		if want := l.last(key, l.total); int(got) != want {
			return 0, fmt.Errorf("after %d records, key %s has update %d instead of %d", records, keyName(key), got, want)
		}
	}
	return records, nil
}
