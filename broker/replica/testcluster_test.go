package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simdisk"
	"felix.dev/felix/internal/testkit/simpeer"
)

// testCluster is a set of brokers with one group each, on real Raft and a network with injectable faults.
type testCluster struct {
	t             testing.TB
	nw            *simpeer.Network
	hosts         []*host
	initialVoters []quorum.Server
	tune          func(*quorum.NodeConfig, *Config)
}

type host struct {
	r     *testCluster
	name  string
	fs    vfs.FS
	fault *simdisk.Disk // nil on real resources
	dir   string

	peer    *peer.Transport
	log     *wal.Log
	node    *quorum.Node
	fetches *Fetches
	g       atomic.Pointer[Group] // nil while the broker is down
	q       *quorum.Group
}

// newTestCluster starts brokers on simulated disks and sockets. If dir is set, they use that directory and real sockets.
func newTestCluster(t testing.TB, n int, dir string, tune func(*quorum.NodeConfig, *Config)) *testCluster {
	t.Helper()
	r := &testCluster{t: t, nw: simpeer.New(t), tune: tune}
	for i := range n {
		h := &host{r: r, name: fmt.Sprint("n", i+1), dir: "/data"}
		if dir != "" {
			h.fs, h.dir = vfs.OS, filepath.Join(dir, h.name)
		} else {
			h.fault = simdisk.New(uint64(i))
			h.fs = h.fault
		}
		r.hosts = append(r.hosts, h)
		r.initialVoters = append(r.initialVoters, h.self())
		t.Cleanup(h.stop)
	}
	for _, h := range r.hosts {
		h.start()
	}
	return r
}

func (h *host) self() quorum.Server { return quorum.Server{Node: h.name, Instance: "i0"} }

func (h *host) start() {
	t := h.r.t
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var log *slog.Logger
	if os.Getenv("FELIX_TEST_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", h.name)
	}
	peerConfig := h.r.nw.Config(h.name)
	if h.fault == nil {
		peerConfig.Network = nil
	}
	h.peer = h.r.nw.Listen(peerConfig)
	must(vfs.MkdirAllSync(h.fs, h.dir, 0o750))
	var err error
	var node atomic.Pointer[quorum.Node]
	h.log, _, err = wal.Open(wal.Config{FS: h.fs, Dir: filepath.Join(h.dir, "wal"), Log: log, Pressure: func(keys []string) {
		if n := node.Load(); n != nil {
			n.Pressure(keys)
		}
	}})
	must(err)
	ncfg := quorum.NodeConfig{Self: h.self(), Dir: filepath.Join(h.dir, "quorum"), FS: h.fs, WAL: h.log, Peer: h.peer, Log: log}
	ncfg.Timings.Commit = 250 * time.Millisecond
	if h.fault != nil {
		ncfg.State = quorum.FileState(h.fs)
	}
	cfg := h.config(log)
	if h.r.tune != nil {
		h.r.tune(&ncfg, &cfg)
	}
	h.node, err = quorum.NewNode(ncfg)
	must(err)
	node.Store(h.node)
	h.fetches = NewFetches()
	h.peer.Handle(peer.KindFetch, func(ctx context.Context, c *peer.Conn) { h.fetches.Serve(ctx, c) })
	h.peer.Serve()
	g, err := New(cfg)
	must(err)
	h.q, err = h.node.Open(t.Context(), cfg.Group, quorum.GroupConfig{Machine: g, Bootstrap: h.r.initialVoters, OnLeader: g.OnLeader})
	must(err)
	h.fetches.Add(g)
	g.Start(h.q)
	h.g.Store(g)
}

func (h *host) config(log *slog.Logger) Config {
	path := func(k ShardKey) string { return filepath.Join(h.dir, "streams", k.Incarnation, fmt.Sprint(k.Shard)) }
	b := new(fixture)
	return Config{
		Group: 1, Log: log, Settings: b.settings,
		OpenLog: func(o Opening) (Log, error) {
			inc, err := o.Key.incarnation()
			if err != nil {
				return nil, err
			}
			l, _, err := seglog.Open(seglog.Config{
				FS: h.fs, Dir: path(o.Key), SegmentBytes: 4 << 20, First: o.First, Incarnation: inc, Fsync: seglog.FsyncManual,
			})
			if err != nil {
				return nil, err
			}
			return Segments(l), nil
		},
		RemoveLog: func(k ShardKey) error { return seglog.Remove(h.fs, path(k)) },
		Shard: func(o Opening) (stream.Config, error) {
			q, err := queueOf(o.Spec)
			return stream.Config{Shard: o.Key.Shard, Queue: q}, err
		},
		Peers: func() (out []string) {
			for _, other := range h.r.hosts {
				if other != h {
					out = append(out, other.name)
				}
			}
			return out
		},
		Dial: func(ctx context.Context, node string) (net.Conn, error) {
			return h.peer.Dial(ctx, node, peer.KindFetch, "")
		},
		Moved: func(node string, term uint64) *stream.Moved {
			return &stream.Moved{NodeID: node, Addr: node, Generation: term}
		},
	}
}

func (h *host) stop() {
	g := h.g.Swap(nil)
	if g == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := h.node.Close(ctx); err != nil {
		h.r.t.Errorf("%s: close node: %v", h.name, err)
	}
	h.fetches.Remove(g)
	if err := g.Close(ctx); err != nil {
		h.r.t.Logf("%s: close group: %v", h.name, err)
	}
	if err := errors.Join(h.peer.Close(), h.log.Close()); err != nil {
		h.r.t.Logf("%s: close: %v", h.name, err)
	}
}

// kill stops the broker abruptly, as seen by the others.
func (h *host) kill() {
	h.r.nw.Host(h.name).Kill()
	h.stop()
}

func (r *testCluster) waitUntil(what string, ok func() bool) {
	r.t.Helper()
	testkit.Eventually(r.t, what, ok, func() string {
		var states strings.Builder
		for _, h := range r.hosts {
			if g := h.g.Load(); g != nil {
				fmt.Fprintf(&states, "%s: %+v %+v\n", h.name, h.q.State(), g.Status())
			}
		}
		return states.String()
	})
}

// leader waits until a broker serves.
func (r *testCluster) leader() (found *host) {
	r.t.Helper()
	r.waitUntil("a leader that serves", func() bool {
		i := slices.IndexFunc(r.hosts, func(h *host) bool { g := h.g.Load(); return g != nil && g.Serving() })
		if i >= 0 {
			found = r.hosts[i]
		}
		return i >= 0
	})
	return found
}

// open creates a shard on the current leader.
func (r *testCluster) open(n int, o Opening) ShardKey {
	r.t.Helper()
	o.Key = testKey(n)
	r.waitUntil("a shard", func() bool {
		g := r.leader().g.Load()
		return g != nil && g.OpenShard(r.t.Context(), o) == nil
	})
	return o.Key
}

// send publishes to the serving leader until it is acknowledged. It uses a producer id, so the record is
// stored once.
func (r *testCluster) send(key ShardKey, producer, sequence uint64, payload string) (uint64, error) {
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		for _, h := range r.hosts {
			g := h.g.Load()
			if g == nil || !g.Serving() {
				continue
			}
			s, ok := g.Shard(key)
			if !ok {
				continue
			}
			c := make(chan stream.Result, 1)
			s.Publish(&stream.Publish{
				Records: region(payload), HasProducer: true, Producer: producer, Sequence: sequence, Done: func(r stream.Result) { c <- r },
			})
			select {
			case res := <-c:
				var refused *stream.RefusedError
				if res.Err == nil || errors.As(res.Err, &refused) {
					return res.Offset, res.Err
				}
			case <-time.After(waitTimeout):
				return 0, errors.New("a publish was not answered")
			}
		}
	}
	return 0, errors.New("nobody took it")
}

// checkReplicasEqual waits until all brokers have caught up, and compares their shards.
func (r *testCluster) checkReplicasEqual(keys ...ShardKey) {
	r.t.Helper()
	r.waitUntil("all to have applied everything", func() bool {
		var first []ShardInfo
		for _, h := range r.hosts {
			g := h.g.Load()
			if g == nil {
				return false
			}
			infos := g.Shards()
			for i := range infos {
				infos[i].Oldest = 0
			}
			if first == nil {
				first = infos
			}
			if fmt.Sprint(first) != fmt.Sprint(infos) || h.q.State().Commit != r.hosts[0].q.State().Commit {
				return false
			}
		}
		return true
	})
	for _, key := range keys {
		want := r.records(r.hosts[0], key)
		for _, h := range r.hosts[1:] {
			if got := r.records(h, key); !slices.Equal(want, got) {
				r.t.Fatalf("shard %s: %s has %d records, %s has %d others", key, r.hosts[0].name, len(want), h.name, len(got))
			}
		}
	}
}

func (r *testCluster) records(h *host, key ShardKey) []string {
	r.t.Helper()
	k := node{b: &fixture{}, name: h.name, g: h.g.Load()}
	t, ok := r.t.(*testing.T)
	if !ok {
		return nil
	}
	k.b.t = t
	return k.events(key, k.shard(key).Oldest())
}

// follow reads from the serving leader, and resumes when the subscription ends.
func (r *testCluster) follow(key ShardKey, n int) (out []string) {
	next := uint64(0)
	for end := time.Now().Add(3 * waitTimeout); len(out) < n && time.Now().Before(end); time.Sleep(time.Millisecond) {
		for _, h := range r.hosts {
			g := h.g.Load()
			if g == nil {
				continue
			}
			s, ok := g.Shard(key)
			if !ok {
				continue
			}
			sub, err := s.Subscribe(stream.SubscribeOptions{
				ID: next<<8 | uint64(len(out)&0xff), Start: wire.Start{Kind: wire.StartOffset, Offset: next}, Offsets: true, Skips: true,
			})
			if err != nil {
				continue
			}
			for len(out) < n && time.Now().Before(end) {
				p, st := sub.Next(32<<10, 64<<10)
				if st == stream.Ended {
					break
				}
				if st != stream.Ready {
					time.Sleep(time.Millisecond)
					continue
				}
				out = append(out, eventsIn(r.t, p.Bytes)...)
				sub.Advance(p)
			}
			next = sub.Info().Next
			sub.Close()
		}
	}
	return out
}

func eventsIn(t testing.TB, b []byte) (out []string) {
	t.Helper()
	for len(b) > 0 {
		h, err := wire.ParseHeader(b)
		if err != nil {
			t.Error(err)
			return out
		}
		n := wire.HeaderLen + int(h.Length)
		e, err := wire.DecodeEvents(h.Flags, b[wire.HeaderLen:n])
		if err != nil {
			t.Error(err)
			return out
		}
		for i, p := range e.Records.All() {
			out = append(out, fmt.Sprint(e.Base+uint64(i), " ", string(p)))
		}
		b = b[n:]
	}
	return out
}
