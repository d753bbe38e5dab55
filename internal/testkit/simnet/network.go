package simnet

import (
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Latency is the one-way delay of a link without faults.
const Latency = 100 * time.Microsecond

const firstPort = 20000

var loopback = net.IPv4(127, 0, 0, 1)

// Network is a set of simulated hosts and the links between them.
type Network struct {
	mu             sync.Mutex
	rand           *rand.Rand
	changed        signal // notified when a rule changes
	hosts          map[string]*Host
	links          map[link]rule
	isolated       map[string]bool
	lastPort       int
	owners         map[int]string // host name for each port; entries remain after the socket closes
	listeners      map[int]*listener
	sockets        map[int]*packetConn
	conns          map[*conn]struct{}
	probeMTU       bool
	oversizedCount int
	backoff        bool
	windowBytes    int
	writes         map[string]int // by host name
	sent           map[link]int   // in bytes
}

// New returns a network without faults. The seed determines jitter and losses.
func New(seed uint64) *Network {
	return &Network{
		rand:  rand.New(rand.NewPCG(seed, 0)), //nolint:gosec // it must be repeatable
		hosts: map[string]*Host{}, links: map[link]rule{}, isolated: map[string]bool{}, lastPort: firstPort, owners: map[int]string{},
		listeners: map[int]*listener{}, sockets: map[int]*packetConn{}, conns: map[*conn]struct{}{},
		windowBytes: windowBytes, writes: map[string]int{}, sent: map[link]int{},
	}
}

// Bytes returns the size of the datagrams and TCP writes that one host has sent to another.
func (n *Network) Bytes(from, to string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sent[link{from, to}]
}

// Writes returns the number of datagrams and TCP writes that a host has sent.
func (n *Network) Writes(name string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writes[name]
}

func (n *Network) allocatePort(owner string) int {
	for n.lastPort++; n.owners[n.lastPort] != ""; {
		n.lastPort++
	}
	n.owners[n.lastPort] = owner
	return n.lastPort
}

func portOf(addr string) (int, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(port)
}

func opError(op, protocol string, err error) error {
	if errno, ok := err.(syscall.Errno); ok { //nolint:errorlint // only a bare errno is wrapped
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: protocol, Err: err}
}

// signal wakes the goroutines that wait for a change. Network.mu guards it.
type signal struct{ ch chan struct{} }

func (s *signal) next() <-chan struct{} {
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) notify() {
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// wait releases mu until s is notified or the earlier of a and b is reached. It ignores zero times.
func (n *Network) wait(s *signal, a, b time.Time) {
	changed := s.next()
	n.mu.Unlock()
	defer n.mu.Lock()
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		a = b
	}
	if a.IsZero() {
		<-changed
		return
	}
	timer := time.NewTimer(time.Until(a))
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	}
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }
