package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/placement"
	"felix.dev/felix/internal/base/sleep"
)

// staleIntervals is the number of status exchange intervals after which a measurement is no longer reported.
const staleIntervals = 3

// loadMonitor measures this broker's load once per status exchange interval, and on request.
type loadMonitor struct {
	c        *Cluster
	wake     wakeup
	measured notify.Signal // signals the end of a measurement

	begun, ended atomic.Uint64 // numbers of measurements
	latest       atomic.Pointer[measuredLoad]

	cancel context.CancelFunc
	done   chan struct{}
}

type measuredLoad struct {
	report *loadReport
	at     time.Time
}

func newLoadMonitor(c *Cluster) *loadMonitor {
	return &loadMonitor{c: c, wake: newWakeup()}
}

func (m *loadMonitor) start() {
	if m.c.cfg.Measure == nil {
		return
	}
	ctx, cancel := context.WithCancel(m.c.ctx)
	m.cancel, m.done = cancel, make(chan struct{})
	go func() {
		defer close(m.done)
		m.run(ctx)
	}()
}

// stop waits at most one second for a measurement in progress, which a hung disk may block.
func (m *loadMonitor) stop() {
	if m.cancel == nil {
		return
	}
	m.cancel()
	select {
	case <-m.done:
	case <-time.After(time.Second):
	}
}

func (m *loadMonitor) run(ctx context.Context) {
	interval := m.c.cfg.Timings.Exchange
	meter := newLoadMeter(interval)
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		m.begun.Add(1)
		incoming := m.c.IncomingMoves() // read first, so that the free space accounts for every copied byte
		if sample, ok := m.c.cfg.Measure(); ok {
			for i := range incoming {
				in := &incoming[i]
				sample.Shards = append(sample.Shards, ShardSample{
					Incarnation: in.Entry.Incarnation, Shard: in.Shard, Bytes: in.Copied, incoming: true, refused: lacksCapacity(in.Err),
					outrun: errors.Is(in.Err, ErrOutrun),
				})
			}
			now := time.Now()
			if m.latest.Swap(&measuredLoad{meter.add(now, &sample), now}) == nil { // placement may be waiting for the first one
				m.c.peers.broadcast()
				m.c.placementController.wake.signal()
			}
		}
		m.ended.Add(1)
		m.measured.Notify()
		if sleep.For(ctx, debounceDelay) != nil { // limits the rate of requested measurements
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-m.wake:
		}
	}
}

// lacksCapacity reports whether a copy failed for lack of this broker's disk space or memory.
func lacksCapacity(err error) bool {
	_, full := errors.AsType[*statemem.FullError](err)
	return full || errors.Is(err, ErrNoSpace)
}

// report returns the latest load report, or nil if this broker does not measure its load.
func (m *loadMonitor) report() *loadReport {
	if m.c.cfg.Measure == nil {
		return nil
	}
	if l := m.latest.Load(); l != nil && time.Since(l.at) < staleIntervals*m.c.cfg.Timings.Exchange {
		return l.report
	}
	return &loadReport{}
}

// measure waits until a measurement that began after the call has ended, or until ctx ends.
func (m *loadMonitor) measure(ctx context.Context) {
	if m.c.cfg.Measure == nil || m.begun.Load() == 0 {
		return
	}
	next := m.begun.Load() + 1
	m.wake.signal()
	for {
		measured := m.measured.Next()
		if m.ended.Load() >= next {
			return
		}
		select {
		case <-measured:
		case <-ctx.Done():
			return
		}
	}
}

// MeasureSoon makes this broker call Config.Measure without waiting for the next interval. It does not block.
func (c *Cluster) MeasureSoon() { c.loadMonitor.wake.signal() }

// onMeasure responds with a status report that has a new measurement, or the latest one if measuring takes too long.
func (c *Cluster) onMeasure(ctx context.Context, _ string, _ json.RawMessage) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Call/2)
	defer cancel()
	c.loadMonitor.measure(ctx)
	return c.buildReport(), nil
}

// measureBrokers obtains new measurements from the given brokers, waiting up to Timings.Call. The last report of a
// broker that does not respond stays in use. It returns the brokers that are known to be unreachable.
func (c *Cluster) measureBrokers(ctx context.Context, nodes []string) (unreachable []string) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Call)
	defer cancel()
	lastReports := c.peers.lastReports()
	var wg sync.WaitGroup
	failed := make([]bool, len(nodes))
	for i, node := range nodes {
		switch last := lastReports[node]; {
		case node == c.cfg.Self.Node:
			wg.Go(func() { c.loadMonitor.measure(ctx) })
		case last.failure != "":
			failed[i] = true
		case last.report.Load != nil:
			wg.Go(func() {
				var r report
				if failed[i] = c.cfg.Peer.Call(ctx, node, methodMeasure, struct{}{}, &r) != nil; !failed[i] && r.Node == node {
					c.peers.recordReport(&r)
				}
			})
		}
	}
	wg.Wait()
	for i, node := range nodes {
		if failed[i] {
			unreachable = append(unreachable, node)
		}
	}
	return unreachable
}

// load returns the cluster's load according to the last reports, or nil if this broker does not measure load.
func (c *Cluster) load(st *catalog.State) *placement.Load {
	own := c.loadMonitor.report()
	if own == nil {
		return nil
	}
	lastReports := c.peers.lastReports()
	lastReports[c.cfg.Self.Node] = lastReport{report: report{
		Instance: c.cfg.Self.Instance, Load: own, DiskFull: c.diskFull(), Resigned: c.resigned.Load(),
	}}
	return loadOf(st, lastReports, func(b catalog.Broker) bool { return c.peers.isUp(serverOf(b)) })
}
