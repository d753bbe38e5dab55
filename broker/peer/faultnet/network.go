package faultnet

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
)

// TB is the subset of testing.TB that a Network uses.
type TB interface {
	Helper()
	Logf(format string, args ...any)
	Cleanup(f func())
}

// Network connects nodes. Faults on a link also apply to its existing connections. It is safe for concurrent use.
type Network struct {
	seed    uint64
	running sync.WaitGroup

	mu         sync.Mutex
	changed    chan struct{} // closed and replaced whenever a rule changes
	closed     bool
	addrs      map[string]string // current address of each node
	nodes      map[string]string // node of each current or former address
	links      map[link]rule
	isolated   map[string]bool
	refusing   map[string]bool // nodes that refuse connections
	dialCounts map[link]uint64
	proxies    map[*proxy]struct{}
}

// link is the directed path from one node to another.
type link struct{ from, to string }

func (l link) reverse() link { return link{l.to, l.from} }

// New returns a network that is closed when the test ends. If seed is 0, New uses $FELIX_SEED or a random seed. It logs
// the seed that it uses.
func New(tb TB, seed uint64) *Network {
	tb.Helper()
	if s, err := strconv.ParseUint(os.Getenv("FELIX_SEED"), 10, 64); seed == 0 && err == nil {
		seed = s
	}
	for seed == 0 {
		seed = rand.Uint64() //nolint:gosec // a test seed is not a secret
	}
	tb.Logf("faultnet: seed %d (replay with FELIX_SEED=%d)", seed, seed)
	n := &Network{
		seed: seed, changed: make(chan struct{}), addrs: map[string]string{}, nodes: map[string]string{},
		links: map[link]rule{}, isolated: map[string]bool{}, refusing: map[string]bool{},
		dialCounts: map[link]uint64{}, proxies: map[*proxy]struct{}{},
	}
	tb.Cleanup(n.close)
	return n
}

// Node returns one broker's view of the network.
func (n *Network) Node(name string) *Node { return &Node{network: n, name: name} }

// Node is one broker's view of the network. Pass its Dial and Resolve methods to peer.Config.
type Node struct {
	network *Network
	name    string
}

// SetAddr sets the node's current listen address.
func (n *Node) SetAddr(addr string) {
	n.network.mu.Lock()
	defer n.network.mu.Unlock()
	n.network.addrs[n.name] = addr
	n.network.nodes[addr] = n.name
}

// Resolve implements peer.Config.Resolve.
func (n *Node) Resolve(node string) (addr string, ok bool) {
	n.network.mu.Lock()
	defer n.network.mu.Unlock()
	addr, ok = n.network.addrs[node]
	return addr, ok
}

func (n *Network) close() {
	n.mu.Lock()
	n.closed = true
	for r := range n.proxies {
		r.close()
	}
	n.notify()
	n.mu.Unlock()
	n.running.Wait()
}

// notify wakes the goroutines that wait for a rule change. The caller holds mu.
func (n *Network) notify() {
	close(n.changed)
	n.changed = make(chan struct{})
}

// dialError wraps err in a *net.OpError, as a real dial would.
func dialError(addr string, err error) error {
	return &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w (faultnet)", addr, err)}
}
