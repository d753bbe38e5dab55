package quorum

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"felix.dev/felix/broker/peer"
)

// inbound is a connection that another server opened.
type inbound struct {
	*wire
	from Server
	name []byte      // the raft id of from
	over atomic.Bool // the connection has ended, so responses are no longer needed

	process uint64 // see Node.process; 0 if the server does not support history checks
}

// serve reads one connection until it ends. It is the peer transport's handler.
func (n *Node) serve(ctx context.Context, conn *peer.Conn) {
	n.accept(ctx, conn, conn.Node, conn.Target)
}

func (n *Node) accept(ctx context.Context, conn net.Conn, node, target string) {
	defer func() { _ = conn.Close() }() // the connection is finished or unusable
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	if !n.track(conn, &n.serving) {
		return
	}
	defer n.serving.Done()
	defer n.untrack(conn)

	kind, to, instance, err := parseTarget(target)
	from := Server{Node: node, Instance: instance}
	c := &inbound{wire: newWire(conn), from: from, name: []byte(from.String()), process: offeredHistory(target)}
	defer c.over.Store(true)
	var refusal []byte
	switch {
	case err != nil:
		refusal = []byte(err.Error())
	case to != n.cfg.Self.Instance:
		refusal = []byte(fmt.Sprintf("this is %s, not instance %s", n.cfg.Self, to))
	}
	if err := c.write(frameHello, 0, bit(c.process != 0, historyProtocol), refusal); err != nil || refusal != nil {
		return
	}
	n.heard.opened(from, kind, c)
	defer n.heard.closed(from, kind, c)
	for {
		f, err := c.read()
		if err != nil {
			return
		}
		if f.kind == frameHeartbeats {
			n.heartbeats(c, f)
		} else if g := n.Group(f.group); g == nil {
			c.refuse(f, errAbsent)
		} else if f.kind == frameHistory {
			g.onHistory(c, f)
		} else if err := g.inbox.put(c, f); err != nil {
			c.refuse(f, err)
		}
	}
}

func (c *inbound) refuse(f frame, err error) { c.answer(f, frameError, encodeRefusal(err)) }

// respond writes the response to a request. If the write fails, it closes the connection, which ends its
// reader.
func (c *inbound) answer(f frame, kind frameKind, body []byte) {
	if err := c.write(kind, f.group, f.id, body); err != nil {
		c.close()
	}
}
