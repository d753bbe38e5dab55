package cluster

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simdisk"
	"felix.dev/felix/internal/testkit/simpeer"
)

// waitTimeout limits the wait for an expected condition.
const waitTimeout = 2 * time.Minute

// dataDir is the data directory on each broker's disk.
const dataDir = "/data"

// testCluster provides the network, CA and stable host names of a test's brokers.
type testCluster struct {
	t   *testing.T
	net *simpeer.Network
	// leases has the Raft lease and election timeout of the brokers that do not use the default.
	leases map[string]time.Duration

	mu    sync.Mutex
	names map[string]string // address by stable name
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	return &testCluster{t: t, net: simpeer.New(t), names: make(map[string]string)}
}

// dial resolves the stable names on every call, as a DNS resolver does.
func (w *testCluster) dial(node string) func(context.Context, string) (net.Conn, error) {
	host := w.net.Host(node)
	return func(ctx context.Context, addr string) (net.Conn, error) {
		w.mu.Lock()
		if at, ok := w.names[addr]; ok {
			addr = at
		}
		w.mu.Unlock()
		return host.DialContext(ctx, "tcp", addr)
	}
}

// testBroker is a broker whose data directory persists across restarts.
type testBroker struct {
	w           *testCluster
	node        string
	instance    string
	disk        *simdisk.Disk
	numericAddr bool // it registers a numeric address instead of its name

	cluster  *Cluster
	machines *machines
	stop     func()
}

func (w *testCluster) newBroker(node string) *testBroker {
	return &testBroker{w: w, node: node, instance: newInstance(), disk: w.newDisk()}
}

// newDisk returns a disk with an empty data directory.
func (w *testCluster) newDisk() *simdisk.Disk {
	disk := simdisk.New(1)
	testkit.Must(w.t, vfs.MkdirAllSync(disk, dataDir, 0o750))
	return disk
}

func newInstance() string {
	var b [8]byte
	_, _ = rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// wipe empties the data directory.
func (h *testBroker) wipe() {
	h.instance, h.disk = newInstance(), h.w.newDisk()
}

func (h *testBroker) name() string { return h.node + ".test:1" }

// open creates the broker without starting it.
func (h *testBroker) open(change ...func(*Config)) error {
	t := h.w.t
	t.Helper()
	book, err := OpenBook(h.disk, dataDir)
	if err != nil {
		return err
	}
	log := testLog(t, h.node)
	peerConfig := h.w.net.Config(h.node)
	peerConfig.Cluster, peerConfig.Resolve, peerConfig.DialNet, peerConfig.Log = book.Cluster, book.Resolve, h.w.dial(h.node), log
	tr := h.w.net.Listen(peerConfig)
	addr := tr.Addr().String()
	h.w.mu.Lock()
	h.w.names[h.name()] = addr
	h.w.mu.Unlock()
	l, _, err := wal.Open(wal.Config{FS: h.disk, Dir: filepath.Join(dataDir, "wal"), FileBytes: 1 << 20, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	self := quorum.Server{Node: h.node, Instance: h.instance}
	lease := h.w.leases[h.node]
	node, err := quorum.NewNode(quorum.NodeConfig{
		Self: self, Dir: filepath.Join(dataDir, "groups"), FS: h.disk, State: quorum.FileState(h.disk), WAL: l, Peer: tr, Log: log,
		Timings: quorum.Timings{Commit: 100 * time.Millisecond, Heartbeat: lease, Election: lease, Lease: lease},
	})
	if err != nil {
		t.Fatal(err)
	}
	h.machines = &machines{by: make(map[uint32]*sum)}
	cfg := Config{
		Self: self, Broker: catalog.Broker{Peer: h.name()}, Book: book, Settings: catalog.Settings{Groups: 3}, Peer: tr, Node: node,
		NewMachine: h.machines.create, Stopped: h.machines.stopped, Log: log,
		Timings: Timings{
			Exchange: 400 * time.Millisecond, Retry: 100 * time.Millisecond, Call: time.Second, Change: 5 * time.Second, Propose: 5 * time.Second, Settle: 500 * time.Millisecond,
		},
	}
	if h.numericAddr {
		cfg.Broker.Peer = addr
	}
	for _, f := range change {
		f(&cfg)
	}
	c, err := New(cfg)
	h.cluster = c
	var once sync.Once
	h.stop = func() {
		once.Do(func() {
			ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
			defer cancel()
			var errs []error
			if c != nil {
				errs = append(errs, c.Close(ctx))
			}
			errs = append(errs, node.Close(ctx), tr.Close(), l.Close())
			if err := errors.Join(errs...); err != nil {
				t.Errorf("%s: close: %v", h.node, err)
			}
		})
	}
	t.Cleanup(h.stop)
	if err != nil {
		h.stop()
		return err
	}
	tr.Serve()
	return nil
}

// start opens and starts the broker, with a timeout.
func (h *testBroker) start(within time.Duration, change ...func(*Config)) error {
	h.w.t.Helper()
	if err := h.open(change...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(h.w.t.Context(), within)
	defer cancel()
	return h.cluster.Start(ctx)
}

func withBootstrap(c *Config) { c.Found = true }

func withJoin(others ...*testBroker) func(*Config) {
	return func(c *Config) {
		for _, h := range others {
			c.Join = append(c.Join, h.name())
		}
	}
}

// mustStart starts a broker, or fails the test.
func (h *testBroker) mustStart(change ...func(*Config)) *testBroker {
	h.w.t.Helper()
	if err := h.start(waitTimeout, change...); err != nil {
		h.w.t.Fatalf("%s: %v", h.node, err)
	}
	return h
}

// bootstrap creates a cluster of brokers a, b, c and so on, and waits until it has converged.
func (w *testCluster) bootstrap(n int, change ...func(*Config)) []*testBroker {
	w.t.Helper()
	all := []*testBroker{w.newBroker("a").mustStart(append(change, withBootstrap)...)}
	for i := 1; i < n; i++ {
		all = append(all, w.newBroker(string(rune('a'+i))).mustStart(append(change, withJoin(all[0]))...))
	}
	w.balanced(all...)
	return all
}

// balanced is like converged, but does not wait for automatic rebalancing.
func (w *testCluster) balanced(all ...*testBroker) {
	w.t.Helper()
	w.waitUntil("the cluster is whole", func() error {
		return errors.Join(all[0].cluster.Balance(w.t.Context()), checkConverged(w.t.Context(), all))
	})
}

// waitUntil waits until check returns nil.
func (w *testCluster) waitUntil(what string, check func() error) {
	w.t.Helper()
	testkit.Retry(w.t, what, 100*time.Millisecond, func(context.Context) error { return check() })
}

// converged waits until the cluster has exactly these brokers, and every group has its target members and
// preferred leader.
func (w *testCluster) converged(all ...*testBroker) {
	w.t.Helper()
	w.waitUntil("the cluster is whole", func() error { return checkConverged(w.t.Context(), all) })
}

func checkConverged(ctx context.Context, all []*testBroker) error {
	for _, h := range all {
		s := h.cluster.Status(ctx)
		if len(s.Brokers) != len(all) {
			return fmt.Errorf("%s has %d brokers", h.node, len(s.Brokers))
		}
		for _, b := range s.Brokers {
			if !b.InSync || len(all) >= 3 && !b.CanStop {
				return fmt.Errorf("%s says that %s is not in sync: %q", h.node, b.NodeID, b.Because)
			}
		}
		for _, g := range s.Groups {
			voters := 0
			for _, m := range g.Members {
				if m.Voter {
					voters++
				}
			}
			if g.Next != "" || g.Leader != g.Target[0] || voters != len(g.Target) || len(g.Target) < min(3, len(all)) {
				return fmt.Errorf("%s says of group %d: leader %q, target %v, %d voters, next %q", h.node, g.ID, g.Leader, g.Target, voters, g.Next)
			}
		}
		if s.Problem != "" || h.cluster.State().Version() != all[0].cluster.State().Version() {
			return fmt.Errorf("%s: %s, version %d", h.node, s.Problem, h.cluster.State().Version())
		}
	}
	return nil
}

// added generates unique ids for proposals.
var added atomic.Uint64

// add proposes an entry to a group's current leader, and retries until one accepts it.
func add(ctx context.Context, all []*testBroker, group uint32) error {
	what := fmt.Append(nil, added.Add(1))
	err := errors.New("nobody leads")
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, h := range all {
			if g, ok := h.cluster.Group(group); ok && g.State().Leading {
				if _, err = g.Propose(what).Wait(ctx); err == nil {
					return nil
				}
			}
		}
	}
	return err
}

// retry repeats an operation while it fails temporarily, as after a leader change.
func (w *testCluster) retry(ask func() error) error {
	w.t.Helper()
	var err error
	w.waitUntil("there is an answer", func() error {
		if err = ask(); err != nil {
			if e, ok := errors.AsType[*Error](err); ok && e.Retryable() {
				return err
			}
		}
		return nil
	})
	return err
}

// testLog shows the brokers' logs when FELIX_LOG is set.
func testLog(t *testing.T, node string) *slog.Logger {
	level := slog.LevelDebug
	switch os.Getenv("FELIX_LOG") {
	case "":
		return slog.New(slog.DiscardHandler)
	case "info":
		level = slog.LevelInfo
	}
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: level})).With("at", node)
}

func errAt(h *testBroker, format string, args ...any) error {
	return fmt.Errorf("%s "+format, append([]any{h.node}, args...)...)
}
