package pool

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/udp"
	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// Liveness configures how a Pool detects failed connections.
type Liveness struct {
	// ProbeInterval is the interval between probes until the broker assigns one. If it is 0, the transport sends
	// keep-alives and applies an idle timeout, and only SilenceTimeout is used.
	ProbeInterval time.Duration
	// QUICTimeout and TCPTimeout close a connection whose probe or data has had no response for this long.
	QUICTimeout, TCPTimeout time.Duration
	// SilenceTimeout closes such a connection earlier if the client has an alternative.
	SilenceTimeout time.Duration
	// Confirm requires a successful dial as proof of an alternative. Otherwise, another known broker suffices.
	Confirm bool
}

const (
	// maxRepeats limits the QUIC probes of one silence. quic-go queues 32 datagrams before it blocks the sender.
	maxRepeats = 14
	// resetProbeBytes makes a repeated probe large enough for a restarted broker to respond with a stateless reset.
	// The first probe is empty, because the broker retains the last 128 datagrams.
	resetProbeBytes = 32
	// slowUploadTime is how long after a large write the link may still be busy with it.
	slowUploadTime = 10 * time.Second
)

// monitor closes a connection on which requests would otherwise hang. It samples the connection's counters while a
// response is due, and otherwise sleeps until the next probe or write. One goroutine runs it.
type monitor[C Member] struct {
	Liveness
	pool *Pool[C]
	conn *Conn
	quic *quic.Conn   // nil over TCP
	tcp  *tcpmux.Conn // nil over QUIC
	wake chan struct{}

	sampling      bool // false if the monitor has slept since the last sample
	lastSample    time.Time
	received      uint64
	probed        bool // a probe has had no response yet
	plan          probePlan
	silence       silenceDetector
	path          udp.PathWatch
	lastPathCheck time.Time
	alternative   alternativeCheck
}

func (p *Pool[C]) monitor(cn *Conn) {
	m := &monitor[C]{Liveness: p.cfg.Liveness, pool: p, conn: cn, wake: make(chan struct{}, 1), lastSample: time.Now()}
	switch link := cn.Link.(type) {
	case *tcpmux.Conn:
		m.tcp = link
	case transport.QUIC:
		m.quic = link.Conn
	}
	if m.ProbeInterval > 0 && p.cfg.Network == nil { // a simulation must not share a timer with the process
		defer suspensions.watch(cn)()
	}
	defer m.alternative.reset()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for multipleBrokers := p.multipleBrokers; ; timer.Reset(m.step(time.Now(), multipleBrokers == nil)) {
		select {
		case <-cn.Link.Context().Done():
			return
		case <-multipleBrokers:
			multipleBrokers = nil
		case <-m.alternative.found:
			m.alternative.found, m.alternative.foundAt = nil, time.Now()
			m.probe(time.Now(), resetProbeBytes) // the link may have returned just now
		case <-m.wake:
		case <-timer.C:
		}
	}
}

// step samples the connection, acts on the result, and returns the time until the next step.
func (m *monitor[C]) step(now time.Time, othersKnown bool) time.Duration {
	u := m.conn.activity.snapshot()
	stats := m.sample(now, &u)
	silent := m.silence.sampleUnresponsive(now, stats, m.SilenceTimeout)
	if silent && othersKnown && !m.Confirm {
		m.conn.closeBroken(errUnresponsive)
	}
	if m.quic != nil {
		m.checkPath(now, stats)
		if othersKnown && m.silence.shouldCheckPort(stats) && dialer.PortClosed(m.quic.Context(), m.pool.cfg.Network, m.quic.RemoteAddr().String()) &&
			m.quic.ConnectionStats().PacketsReceived == stats.PacketsReceived {
			m.conn.closeBroken(errPortClosed)
		}
	}
	if m.ProbeInterval == 0 {
		return m.stepWithKeepAlive(now, &u, othersKnown)
	}

	tick, minPause := maxSilenceStep, minProbeInterval
	if othersKnown {
		tick = min(max(silenceInterval, 2*stats.SmoothedRTT), maxSilenceStep)
		if m.quic != nil && m.ProbeInterval == minProbeInterval {
			minPause = 0
		}
	}
	interval := cmp.Or(u.interval, m.ProbeInterval)
	if m.pool.probeOften.Load() {
		interval = min(interval, minProbeInterval)
	}
	m.sampling = true
	next := m.plan.next(&u, interval, minPause)
	switch {
	case m.probed || m.silence.retransmitting(stats):
		m.awaitResponse(now, &u, stats, silent, othersKnown)
		return tick
	case !now.Before(next):
		m.silence.expectAck(stats)
		m.probed = m.probe(now, 0)
		return tick
	case now.Sub(u.lastWrite) < minProbeInterval || m.path.AckDue():
		m.silence.waited = min(m.silence.waited, tick) // the packet sent so far may need no response
		return min(tick, next.Sub(now))
	}
	m.sampling = false
	m.conn.activity.sleep(&u, next, minPause, m.wake)
	return next.Sub(now)
}

// stepWithKeepAlive completes a step if the transport sends the keep-alives. The monitor is not notified of them, so it
// samples continuously. That is useless without another broker to fail over to.
func (m *monitor[C]) stepWithKeepAlive(now time.Time, u *usage, othersKnown bool) time.Duration {
	m.sampling = othersKnown
	switch {
	case !othersKnown && m.quic == nil:
		return time.Hour
	case !othersKnown:
		return udp.PathWatchInterval
	}
	if at, ok := m.plan.afterPause(u, 0); ok && m.quic != nil && !now.Before(at) && m.probe(now, 0) {
		m.silence.awaitingAck = true
	}
	return silenceInterval
}

// sample returns the connection's counters, and ends the current silence if a packet has arrived.
func (m *monitor[C]) sample(now time.Time, u *usage) (stats quic.ConnectionStats) {
	switch {
	case m.quic != nil:
		stats = m.quic.ConnectionStats()
	case m.sampling:
		stats = m.tcp.Probe()
	default:
		stats = m.tcp.Stats()
	}
	if !m.sampling {
		m.silence = silenceDetector{}
	}
	if stats.PacketsReceived != m.received {
		m.received, m.probed = stats.PacketsReceived, false
		m.plan.heard, m.plan.jitter = m.lastSample, rand.Float64() //nolint:gosec // jitter
		if u.records.last.After(m.lastSample) {
			m.plan.heard = u.records.last
		}
		m.alternative.reset()
	}
	m.lastSample = now
	return stats
}

// checkPath closes a QUIC connection if the broker's packets arrive but the client's packets are lost.
func (m *monitor[C]) checkPath(now time.Time, stats quic.ConnectionStats) {
	since := now.Sub(m.lastPathCheck)
	if since < udp.PathWatchInterval {
		return
	}
	if since > 2*udp.PathWatchInterval {
		m.path = udp.PathWatch{} // the monitor has slept
	}
	m.lastPathCheck = now
	if m.path.Dead(now, stats) {
		m.conn.closeBroken(errPathLost)
	}
}

// The reasons with which the monitor closes a connection that it has found broken.
var (
	errUnresponsive = errors.New("broker is unresponsive")
	errPortClosed   = errors.New("broker's port is closed")
	errPathLost     = errors.New("network path to the broker lost")
)

// awaitResponse acts on a broker that has not responded yet.
func (m *monitor[C]) awaitResponse(now time.Time, u *usage, stats quic.ConnectionStats, silent, othersKnown bool) {
	rtt, waited, timeout := stats.SmoothedRTT, m.silence.waited, m.QUICTimeout
	silenceTimeout := max(m.SilenceTimeout, minSilenceRTTs*rtt)
	// A lone broker with many clients is more likely to be busy than unreachable, and a dial would add to its load.
	mayDial := m.Confirm && (othersKnown || u.interval <= m.ProbeInterval)
	if m.tcp != nil {
		timeout = m.TCPTimeout
		mayDial = mayDial && (othersKnown || now.Sub(u.lastLargeWrite) > slowUploadTime)
	}
	if !othersKnown {
		// If the link returned just before the dial, the transport retransmits within about twice the time waited.
		silent = silent && waited >= silenceTimeout*5/2
	}
	switch {
	case waited >= max(timeout, minSilenceRTTs*rtt):
		m.timeOut()
	case silent && !m.alternative.foundAt.IsZero() && now.Sub(m.alternative.foundAt) >= max(2*rtt, silenceInterval):
		m.conn.closeBroken(errUnresponsive)
	case mayDial && m.alternative.cancel == nil && waited >= silenceTimeout-max(2*silenceInterval, 4*rtt):
		// The dial starts early enough to end with the silence timeout. It is not repeated, because a later success
		// would most likely mean that the client's own link has returned.
		ctx, cancel := context.WithTimeout(m.conn.Link.Context(), silenceTimeout)
		m.alternative = alternativeCheck{cancel: cancel, found: m.pool.findAlternative(ctx, m.conn.Addr, rtt)}
	case m.quic != nil && now.Sub(m.plan.lastProbe) >= max(timeout/maxRepeats, 2*rtt):
		m.probe(now, resetProbeBytes) // quic-go's retransmissions back off, and would be late after an outage
	}
}

func (m *monitor[C]) timeOut() {
	m.conn.timedOut.Store(true)
	m.conn.Close("no response from the broker")
}

// probe makes the broker acknowledge a packet, and reports whether it sent one. quic-go has no API to send a PING, so
// over QUIC the probe is a datagram of the given size. A broker without datagrams receives an empty stream.
func (m *monitor[C]) probe(now time.Time, size int) (sent bool) {
	m.plan.lastProbe = now
	if m.tcp != nil {
		m.tcp.Ping()
		return true
	}
	blocked := time.AfterFunc(m.QUICTimeout, m.timeOut)
	defer blocked.Stop()
	if m.quic.SendDatagram(make([]byte, size)) == nil {
		return true
	}
	s, err := m.quic.OpenStream()
	if err != nil {
		return false
	}
	s.CancelRead(0)
	return s.Close() == nil
}

// ProbeOften makes all connections probe at the shortest interval from now on, whatever their brokers assign.
func (p *Pool[C]) ProbeOften() {
	if !p.probeOften.Swap(true) {
		p.Each(func(c C, _ int) { c.base().activity.update(func(*usage) {}) })
	}
}
