package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"felix.dev/felix/client"
)

var _ = register("values", func(f *flag.FlagSet) scenario {
	v := &values{}
	readers := f.String("readers", "nats,felix-quic,felix-tcp", "the kinds of client, which take turns")
	repeat := f.Int("repeat", 3, "number of turns of each kind")
	keys := f.Int("keys", 1000000, "number of keys")
	rounds := f.Int("writes", 1, "number of times that each key is written")
	f.IntVar(&v.users, "users", 1000, "number of prefixes, whose keys are interleaved")
	f.IntVar(&v.reads, "reads", 50000, "number of value reads in each phase")
	f.IntVar(&v.tables, "tables", 1000, "number of tables that are loaded, each with the keys of one prefix")
	f.IntVar(&v.clients, "clients", 8, "number of connections, each with one operation in flight")
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		if min(*repeat, *rounds, v.users, v.reads, v.tables, v.clients) < 1 || *keys%v.users != 0 {
			return nil, errors.New("all counts must be positive, and --keys a multiple of --users")
		}
		if v.updates, err = newUpdates(*keys, o.size); err != nil {
			return nil, err
		}
		if err := os.Unsetenv("GOGC"); err != nil { // the servers would inherit it
			return nil, err
		}
		v.total = *keys * *rounds
		ours, theirs := newFelixTable(*felix, true, 0), &natsTable{}
		defer ours.stop()
		defer theirs.stop()
		v.servers = map[string]valueServer{quicReader: ours, tcpReader: ours, natsReader: theirs}
		return v.measure(ctx, o, strings.Split(*readers, ","), *repeat)
	}
})

// valueServer is a tableServer that also reads single keys and prefixes.
type valueServer interface {
	tableServer
	connectValueReader(ctx context.Context, name string) (*valueReader, error)
}

// valueReader is one connection.
type valueReader struct {
	get func(ctx context.Context, key string) ([]byte, error)
	// load passes the current values of the keys with a prefix to apply, and then unsubscribes.
	load  func(ctx context.Context, prefix string, apply func(key string, value []byte) error) error
	close func()
}

// values measures the broker's CPU time for a value that is read by its key, or as part of one user's table.
type values struct {
	*updates
	servers                              map[string]valueServer // by the reader's name
	total, users, reads, tables, clients int
}

func (*values) prefixOf(user int) string { return "u" + strconv.Itoa(user) + "." }

func (v *values) keyOf(n int) string {
	return v.prefixOf(n%v.users) + strconv.Itoa(n%v.keys/v.users)
}

// measure returns the median of the turns. It reverses the readers' order between repetitions.
func (v *values) measure(ctx context.Context, o options, readers []string, repeat int) (metrics, error) {
	var started []valueServer
	for _, name := range readers {
		s := v.servers[name]
		if s == nil {
			return nil, fmt.Errorf("--readers: %q is unknown", name)
		}
		if !slices.Contains(started, s) {
			if err := v.prepare(ctx, o, s); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			started = append(started, s)
		}
	}
	samples := map[string][]float64{}
	for range repeat {
		for _, name := range readers {
			turn, err := v.takeTurn(ctx, name)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			for key, value := range turn {
				samples[name+"."+key] = append(samples[name+"."+key], value)
			}
		}
		slices.Reverse(readers)
	}
	m := metrics{}
	for key, turns := range samples {
		m[key+".first"] = turns[0] // the caches are cold in the first turn
		slices.Sort(turns)
		m[key] = turns[len(turns)/2]
	}
	return m, nil
}

func (v *values) prepare(ctx context.Context, o options, s valueServer) error {
	if err := s.start(ctx, o); err != nil {
		return err
	}
	for n := range v.total {
		if err := s.put(ctx, v.keyOf(n), v.value(n)); err != nil {
			return fmt.Errorf("publish update %d: %w", n, err)
		}
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	err := s.awaitCompaction(ctx, v.keys*(v.size+storedRecordOverhead))
	time.Sleep(o.warmup)
	return err
}

func (v *values) takeTurn(ctx context.Context, name string) (metrics, error) {
	s, connections := v.servers[name], make([]*valueReader, v.clients)
	for i := range connections {
		r, err := s.connectValueReader(ctx, name)
		if err != nil {
			return nil, err
		}
		defer r.close()
		connections[i] = r
	}
	m := metrics{}
	for _, phase := range []struct {
		name               string
		operations, values int
		do                 func(r *valueReader, i int) error
	}{
		{"hot", v.reads, v.reads, func(r *valueReader, _ int) error { return v.read(ctx, r, v.keys/2) }},
		{"any", v.reads, v.reads, func(r *valueReader, _ int) error { return v.read(ctx, r, rand.IntN(v.keys)) }}, // #nosec G404 -- not a secret
		{"table", v.tables, v.tables * v.keys / v.users, func(r *valueReader, i int) error { return v.load(ctx, r, i%v.users) }},
	} {
		totals := metrics{}
		err := totals.addPhase(phase.name, s, func() error {
			return inParallel(v.clients, func(worker int) (err error) {
				for i := worker; i < phase.operations && err == nil; i += v.clients {
					err = phase.do(connections[worker], i)
				}
				return err
			})
		})
		if err != nil {
			return nil, err
		}
		m[phase.name+".broker_cpu_us_per_value"] = totals[phase.name+".broker_cpu_s"] * 1e6 / float64(phase.values)
		m["broker_peak_rss_bytes"] = totals[phase.name+".broker_peak_rss_bytes"]
	}
	return m, nil
}

func (v *values) read(ctx context.Context, r *valueReader, key int) error {
	value, err := r.get(ctx, v.keyOf(key))
	if err != nil {
		return err
	}
	return v.verify(key, value)
}

func (v *values) verify(key int, got []byte) error {
	if want := v.value(v.last(key, v.total)); !slices.Equal(got, want) {
		return fmt.Errorf("key %s has the value %q instead of %q", v.keyOf(key), got, want)
	}
	return nil
}

func (v *values) load(ctx context.Context, r *valueReader, user int) error {
	table := map[string][]byte{}
	err := r.load(ctx, v.prefixOf(user), func(key string, value []byte) error {
		table[key] = value
		return nil
	})
	for key := user; key < v.keys && err == nil; key += v.users {
		err = v.verify(key, table[v.keyOf(key)])
	}
	return err
}

func (s *felixTable) connectValueReader(ctx context.Context, name string) (*valueReader, error) {
	transport := client.TransportQUIC
	if name == tcpReader {
		transport = client.TransportTCP
	}
	c, err := s.connectOver(ctx, transport)
	if err != nil {
		return nil, err
	}
	return &valueReader{
		get: func(ctx context.Context, key string) ([]byte, error) {
			e, _, err := c.Value(ctx, keyedStream, []byte(key))
			return e.Payload, err
		},
		load: func(ctx context.Context, prefix string, apply func(string, []byte) error) error {
			sub, err := readTable(ctx, c, client.SubscribeConfig{Keys: client.KeyPrefixes(prefix), LatestPerKey: true}, true, apply)
			if err != nil {
				return err
			}
			return sub.Close()
		},
		close: func() { _ = c.Close() }, // the reader has reported its errors
	}, nil
}

func (s *natsTable) connectValueReader(ctx context.Context, _ string) (*valueReader, error) {
	conn, err := s.connect()
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	kv, err := js.KeyValue(ctx, streamName)
	if err != nil {
		return nil, err
	}
	return &valueReader{
		get: func(ctx context.Context, key string) ([]byte, error) {
			e, err := kv.Get(ctx, key)
			if err != nil {
				return nil, err
			}
			return e.Value(), nil
		},
		load: func(ctx context.Context, prefix string, apply func(string, []byte) error) error {
			w, err := kv.Watch(ctx, prefix+"*")
			if err != nil {
				return err
			}
			for e := range w.Updates() {
				if e == nil {
					return w.Stop()
				}
				if err := apply(e.Key(), e.Value()); err != nil {
					return err
				}
			}
			return errors.Join(errors.New("the watch ended"), conn.LastError())
		},
		close: conn.Close,
	}, nil
}
