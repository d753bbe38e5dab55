package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simdisk"
	"felix.dev/felix/internal/testkit/simpeer"
)

// waitTimeout limits the wait for an expected condition.
const waitTimeout = 2 * time.Minute

// fast are the default timings, with a shorter commit interval.
var fast = Timings{Heartbeat: 500 * time.Millisecond, Election: 500 * time.Millisecond, Lease: 500 * time.Millisecond, Commit: 250 * time.Millisecond}

// cluster is a test's brokers. They have one group, unless the test opens more.
type cluster struct {
	t             testing.TB
	nw            *simpeer.Network
	hosts         []*host
	machines      *machineSet
	tune          func(*NodeConfig)
	initialVoters []Server // the group's initial voters
	listen        func(peer.Config) *peer.Transport

	mayDiverge bool
}

// host is one broker.
type host struct {
	c           *cluster
	name        string
	incarnation int // incarnation of its volume
	disk        *faultfs.FS
	fs          vfs.FS // disk, with a sync latency in simulated time
	peer        *peer.Transport
	log         *wal.Log
	node        *Node
	group       *Group
	machine     *machine

	open atomic.Pointer[Group] // group, for use by other goroutines
}

func newCluster(t testing.TB, n int, tune func(*NodeConfig)) *cluster {
	t.Helper()
	c := prepare(t, n, tune)
	c.start()
	return c
}

// prepare creates a cluster without starting it.
func prepare(t testing.TB, n int, tune func(*NodeConfig)) *cluster {
	t.Helper()
	c := &cluster{t: t, nw: simpeer.New(t), machines: newMachineSet(t), tune: tune}
	c.listen = c.nw.Listen
	for range n {
		h := c.add()
		c.initialVoters = append(c.initialVoters, h.self())
	}
	return c
}

func (c *cluster) start() {
	c.t.Helper()
	for _, h := range c.hosts {
		h.start()
		h.join(c.initialVoters)
	}
}

// add creates a host without starting it.
func (c *cluster) add() *host {
	c.t.Helper()
	h := &host{c: c, name: "n" + strconv.Itoa(len(c.hosts)+1), disk: faultfs.New(1)}
	c.hosts = append(c.hosts, h)
	c.t.Cleanup(h.stop)
	return h
}

func (h *host) self() Server {
	return Server{Node: h.name, Instance: "i" + strconv.Itoa(h.incarnation)}
}

func (h *host) config() NodeConfig {
	cfg := NodeConfig{
		Self: h.self(), Dir: "/data/quorum", FS: h.fs, State: FileState(h.fs), WAL: h.log, Peer: h.peer, Timings: fast,
	}
	if os.Getenv("FELIX_TEST_LOG") != "" {
		cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", h.name)
	}
	if h.c.tune != nil {
		h.c.tune(&cfg)
	}
	return cfg
}

// start starts the broker from its disk, without opening groups.
func (h *host) start() {
	h.c.t.Helper()
	h.peer, h.fs = h.c.listen(h.c.nw.Config(h.name)), h.disk
	if testkit.Simulated() {
		h.fs = simdisk.Of(h.disk)
	}
	var err error
	var node atomic.Pointer[Node]
	h.log, _, err = wal.Open(wal.Config{FS: h.fs, Dir: "/data/wal", FileBytes: 4 << 20, MaxBytes: 32 << 20, Pressure: func(keys []string) {
		if n := node.Load(); n != nil {
			n.Pressure(keys)
		}
	}})
	if err != nil {
		h.c.t.Fatal(err)
	}
	if h.node, err = NewNode(h.config()); err != nil {
		h.c.t.Fatal(err)
	}
	node.Store(h.node)
	h.peer.Serve()
}

// join opens the group.
func (h *host) join(bootstrap []Server) {
	h.c.t.Helper()
	h.machine = h.c.machines.machine(h.self())
	var err error
	h.group, err = h.node.Open(h.c.t.Context(), 1, GroupConfig{Machine: h.machine, Bootstrap: bootstrap, OnLeader: h.machine.onLeadership})
	if err != nil {
		h.c.t.Fatal(err)
	}
	h.open.Store(h.group)
}

// leading returns a replica that leads, if there is one.
func (c *cluster) leading(from int) *Group {
	for i := range c.hosts {
		if g := c.hosts[(from+i)%len(c.hosts)].open.Load(); g != nil && g.State().Leading {
			return g
		}
	}
	return nil
}

func (h *host) up() bool { return h.node != nil }

// stop shuts the broker down cleanly.
func (h *host) stop() { h.stopWithin(waitTimeout) }

// kill closes the broker's sockets and then stops it. It also ends an isolation.
func (h *host) kill() {
	h.c.nw.Host(h.name).Kill()
	h.stopWithin(waitTimeout)
	h.c.nw.Rejoin(h.name)
}

func (h *host) stopWithin(within time.Duration) {
	if h.node == nil {
		return
	}
	if h.group != nil && h.group.State().Diverged && !h.c.mayDiverge {
		h.c.t.Errorf("%s reports divergence without a rollback", h.name)
	}
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	if err := errors.Join(h.node.Close(ctx), h.peer.Close(), h.log.Close()); err != nil {
		h.c.t.Errorf("%s: close: %v", h.name, err)
	}
	h.node, h.group = nil, nil
}

// restart starts the broker again from its disk.
func (h *host) restart() {
	h.c.t.Helper()
	h.start()
	h.join(nil)
}

// wipe gives the broker an empty disk.
func (h *host) wipe() {
	h.incarnation++
	h.disk = faultfs.New(1)
}

// leader waits until one of the hosts leads and is ready.
func (c *cluster) leader(among ...*host) *host {
	c.t.Helper()
	if among == nil {
		among = c.hosts
	}
	var found *host
	testkit.Eventually(c.t, "a leader", func() bool {
		for _, h := range among {
			if h.up() && h.group != nil && h.group.State().Leading {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				err := h.group.Ready(ctx)
				cancel()
				if err == nil {
					found = h
					return true
				}
			}
		}
		return false
	})
	return found
}

func (c *cluster) others(than ...*host) []*host {
	return slices.DeleteFunc(slices.Clone(c.hosts), func(h *host) bool { return slices.Contains(than, h) })
}

// put proposes an entry to the current leader among the hosts, until it is applied.
func (c *cluster) put(text string, among ...*host) *host {
	c.t.Helper()
	var by *host
	testkit.Eventually(c.t, "an entry to be applied", func() bool {
		by = c.leader(among...)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := by.group.Propose([]byte(text)).Wait(ctx)
		return err == nil
	})
	return by
}

// settled waits until all hosts have applied every entry and have the same state.
func (c *cluster) settled(hosts ...*host) {
	c.t.Helper()
	if hosts == nil {
		hosts = c.hosts
	}
	defer func() {
		if c.t.Failed() {
			c.t.Log(c)
		}
	}()
	testkit.Eventually(c.t, "all to have applied the same", func() bool {
		var want uint64
		for _, h := range hosts {
			want = max(want, h.group.State().Last)
		}
		for _, h := range hosts {
			if s := h.group.State(); s.Commit < want || s.Last != want {
				return false
			}
		}
		for _, h := range hosts { // checked last because state copies an entry, which may be large
			if h.machine.state() != hosts[0].machine.state() {
				return false
			}
		}
		return true
	})
}

func (c *cluster) String() string {
	text := ""
	for _, h := range c.hosts {
		if h.up() && h.group != nil {
			text += fmt.Sprintf("%s: %+v, machine %s\n", h.name, h.group.State(), h.machine.state())
		}
	}
	return text
}
