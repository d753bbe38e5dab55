package quorum

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/peer"
)

// link contains this broker's outgoing connections to one other server.
type link struct {
	termRequests atomic.Int32 // number of requestTerm heartbeats in flight

	node       *Node
	to         Server
	name       []byte // the server's raft id
	senders    [numConnKinds]peerSender
	heartbeats heartbeatBatcher
	// loadSlots has a value for each large request that was read from the log and is not yet written to the connection.
	loadSlots chan struct{}

	// lastHeartbeatAt and lastResponseAt are the arrivals of the server's last heartbeat frame and of its last response
	// to one, in nanoseconds since Node.startedAt.
	lastHeartbeatAt, lastResponseAt atomic.Int64
	lateHeartbeats                  graceMeter
}

func newLink(n *Node, to Server) *link {
	l := &link{node: n, to: to, name: []byte(to.String()), loadSlots: make(chan struct{}, maxLoadedRequests)}
	for i := range l.senders {
		l.senders[i] = peerSender{link: l, kind: connKind(i), calls: map[uint64]*call{}}
	}
	l.heartbeats = heartbeatBatcher{link: l, wake: make(chan struct{}, 1), groups: map[uint32]*heartbeatState{}}
	return l
}

func (l *link) close() {
	for i := range l.senders {
		l.senders[i].close()
	}
}

// dialer is the part of peer.Transport that this package uses.
type dialer interface {
	Dial(ctx context.Context, node string, kind peer.Kind, target string) (*peer.Conn, error)
}

// helloVersion is the version of the frame protocol.
const helloVersion = 1

// formatTarget returns a connection's dial target: the protocol version, the connection kind, and the instances of
// the acceptor and the dialer.
func formatTarget(kind connKind, to, from Server) string {
	return fmt.Sprintf("%d %d %s %s", helloVersion, kind, to.Instance, from.Instance)
}

func parseTarget(s string) (kind connKind, to, from string, err error) {
	var version int
	if n, err := fmt.Sscanf(s, "%d %d %s %s", &version, &kind, &to, &from); n != 4 || err != nil {
		return 0, "", "", fmt.Errorf("quorum: connection for %q: want a version, a connection kind and two instances", s)
	}
	if version != helloVersion || kind < 0 || kind >= numConnKinds || strings.ContainsRune(from, '.') {
		return 0, "", "", fmt.Errorf("quorum: connection for %q: unsupported version, connection kind or instance", s)
	}
	return kind, to, from, nil
}

// dialPeer opens a connection and waits for the acceptor's hello.
func (n *Node) dialPeer(to Server, kind connKind) (*frameConn, error) {
	timeout := dialTimeout + n.Grace(to.Node)
	ctx, cancel := context.WithTimeout(n.ctx, timeout)
	defer cancel()
	conn, err := n.dialer.Dial(ctx, to.Node, peer.KindRaft, formatTarget(kind, to, n.cfg.Self)+formatHistoryOffer(n.processID))
	if err != nil {
		return nil, fmt.Errorf("%w: dial %s: %w", errConnection, to, err)
	}
	c := newFrameConn(conn)
	if !n.track(conn, nil) {
		c.close()
		return nil, ErrClosed
	}
	_ = conn.SetReadDeadline(time.Now().Add(timeout)) // if setting the deadline fails, the read fails too
	hello, err := c.read()
	_ = conn.SetReadDeadline(time.Time{})
	if err == nil && (hello.kind != frameHello || len(hello.body) > 0) {
		err = fmt.Errorf("refused: %s", hello.body)
	}
	if err != nil {
		n.untrack(conn)
		c.close()
		return nil, fmt.Errorf("%w: dial %s: %w", errConnection, to, err)
	}
	c.checksHistory = hello.id == historyProtocol
	return c, nil
}

// track registers a connection so that Node.Close closes it, and increments the given WaitGroup unless that is nil. It
// returns false if the node is closed.
func (n *Node) track(c net.Conn, wait *sync.WaitGroup) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.conns[c] = struct{}{}
	if wait != nil {
		wait.Add(1)
	}
	return true
}

func (n *Node) untrack(c net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
}

// linkTo returns the link to a server, creating it if necessary. A link lasts as long as the node.
func (n *Node) linkTo(to Server) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[to]
	if l == nil {
		l = newLink(n, to)
		n.links[to] = l
	}
	return l
}
