package simpeer

import (
	"path/filepath"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simnet"
)

// Network is a simulated network with a CA and a directory of addresses. Each node runs on the host of the same name.
type Network struct {
	*simnet.Network

	t  testing.TB
	ca string

	mu    sync.Mutex
	certs map[string]*pki.Files
	addrs map[string]string
}

// New returns a network without nodes.
func New(t testing.TB) *Network {
	t.Helper()
	testkit.SlowWhenRaced(t)
	n := &Network{Network: simnet.New(testkit.Seed(t)), t: t, ca: t.TempDir(), certs: map[string]*pki.Files{}, addrs: map[string]string{}}
	testkit.Must(t, pki.CreateCA(n.ca, time.Now()))
	return n
}

// Config returns the configuration of a node's transport. To use real sockets, clear the result's Network field.
func (n *Network) Config(node string) peer.Config {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	certs := n.certs[node]
	if certs == nil {
		dir := filepath.Join(n.ca, "nodes", node)
		testkit.Must(n.t, pki.Issue(n.ca, dir, node, time.Now()))
		var err error
		certs, err = pki.Open(pki.In(dir), nil)
		testkit.Must(n.t, err)
		n.certs[node] = certs
	}
	return peer.Config{
		NodeID: node, Listen: "127.0.0.1:0", Certificate: certs.Certificate, CAs: certs.CAs, Resolve: n.Resolve, Network: n.Host(node),
	}
}

// Listen opens a transport on a new port and records its address. The caller closes the transport.
func (n *Network) Listen(cfg peer.Config) *peer.Transport {
	n.t.Helper()
	transport, err := peer.Listen(n.t.Context(), cfg)
	testkit.Must(n.t, err)
	n.SetAddr(cfg.NodeID, transport.Addr().String())
	return transport
}

// SetAddr sets the address that Resolve returns for a node.
func (n *Network) SetAddr(node, addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addrs[node] = addr
}

// Resolve returns the latest address of a node.
func (n *Network) Resolve(node string) (addr string, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, ok = n.addrs[node]
	return addr, ok
}
