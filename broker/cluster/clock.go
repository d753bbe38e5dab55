package cluster

import (
	"context"
	"slices"
	"time"

	"felix.dev/felix/broker/internal/wallclock"
)

// exchangeReports sends this broker's report to a peer and applies the response. Clocks are compared only here, because
// the network delay of an unsolicited report is unknown.
func (c *Cluster) exchangeReports(ctx context.Context, node string) error {
	var resp report
	own, sent := c.buildReport(), time.Now()
	if err := c.cfg.Peer.Call(ctx, node, methodExchange, own, &resp); err != nil {
		return err
	}
	roundTrip := time.Since(sent)
	c.peers.recordReport(&resp)
	c.cfg.Clock.Observe(node, resp.Clock, roundTrip)
	return nil
}

// startClock compares clocks with the peers before any record is timestamped or expired. It needs no majority.
func (c *Cluster) startClock(ctx context.Context) {
	if c.cfg.Clock.Trusted() {
		return
	}
	if !c.cfg.Clock.Reading().Confirmed {
		c.exchangeAll(ctx)
	}
	c.cfg.Clock.BeginServing()
	c.wg.Go(func() { c.watchClock(c.ctx) })
}

// watchClock notifies the peers when the clock's problem changes, and gives up leadership while the host's
// clock is wrong.
func (c *Cluster) watchClock(ctx context.Context) {
	var reported wallclock.Problem
	var shed time.Time
	for sleepFor(ctx, c.cfg.Timings.Retry) == nil {
		problem := c.cfg.Clock.Reading().Problem
		if problem != reported {
			reported = problem
			c.peers.broadcast()
		}
		// A transfer pauses proposals, so one that fails is not repeated at once.
		if problem.WrongHost() && time.Since(shed) >= c.cfg.Timings.Exchange {
			transfers, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
			if c.transferAway(transfers, c.State().Groups(), c.leadAndClockCheck()) {
				shed = time.Now()
			}
			cancel()
		}
	}
}

func (n *peerMonitor) hasWrongClock(node string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	clock := n.reports[node].report.Clock
	return clock != nil && clock.Problem.WrongHost()
}

// otherNodes returns the brokers that this one exchanges reports with.
func (c *Cluster) otherNodes() []string {
	return slices.DeleteFunc(c.cfg.Book.nodes(), func(node string) bool { return node == c.cfg.Self.Node })
}
