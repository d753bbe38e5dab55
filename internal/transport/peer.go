package transport

import (
	"context"
	"net"
	"strings"
)

// PeerDialer opens authenticated, encrypted connections to the other brokers of a cluster.
type PeerDialer struct {
	Dial func(ctx context.Context, node string) (net.Conn, error)
}

// peerPort is a placeholder port that turns a node id into a valid host:port.
const peerPort = ":1"

// PeerAddr returns the pseudo-address by which other brokers dial the given node. It is derived from the node id,
// because advertised addresses need not be unique.
func PeerAddr(node string) string { return node + peerPort }

// DialAddr connects to the broker that a PeerAddr identifies.
func (d *PeerDialer) DialAddr(ctx context.Context, addr string) (net.Conn, error) {
	return d.Dial(ctx, strings.TrimSuffix(addr, peerPort))
}
