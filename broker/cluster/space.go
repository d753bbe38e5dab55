package cluster

import (
	"felix.dev/felix/broker/quorum"
)

// ReportNow sends this broker's status to its peers without waiting for the next exchange.
func (c *Cluster) ReportNow() { c.around.push() }

func (c *Cluster) diskFull() bool { return c.cfg.DiskFull != nil && c.cfg.DiskFull() }

// LacksSpace reports whether full disks leave a group without a majority that can store new
// records. It takes no lock while no disk is full.
func (c *Cluster) LacksSpace(group uint32) bool {
	selfFull := c.diskFull()
	if !selfFull && !c.around.anyFull.Load() {
		return false
	}
	g, _ := c.State().Group(group)
	var voters, full, writable int
	for _, m := range g.Members {
		if !m.Voter {
			continue
		}
		voters++
		switch {
		case !c.around.up(quorum.Server{Node: m.Node, Instance: m.Instance}):
		case m.Node == c.cfg.Self.Node && selfFull, c.around.diskFull(m.Node):
			full++
		default:
			writable++
		}
	}
	return full > 0 && writable <= voters/2
}

func (n *peerMonitor) diskFull(node string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.heard[node].report.DiskFull
}

// updateAnyFull requires mu.
func (n *peerMonitor) updateAnyFull() {
	full := false
	for node := range n.heard {
		full = full || n.heard[node].report.DiskFull
	}
	n.anyFull.Store(full)
}
