package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
)

const (
	// comparePrefix starts the name of every group that `make bench-compare` runs.
	comparePrefix = "compare: "
	// connectionsConfig is a broker configuration file with raised connection limits, relative to the repository's
	// root.
	connectionsConfig = "test/bench/connections.yaml"
	// These are the minimum duration and the warm-up of a rate-limited fan-out to several subscribers. They allow
	// several records to be sent, and let both servers settle after the handshakes.
	pacedDuration = 3 * time.Second
	pacedWarmup   = 3 * time.Second
	// A broker sends new probe settings to 500 connections a second, after a pause. A TCP connection on which only the
	// broker writes is pinged once per quietDuration.
	settlePause, settlePerConn = 3 * time.Second, 2 * time.Millisecond
	quietDuration              = 26 * time.Second
	// Idle clients need the warm-up to learn the broker's probe interval. The duration covers two of the longest
	// intervals.
	idleWarmup   = 30 * time.Second
	idleDuration = 50 * time.Second
)

var transports = [...]string{"tcp", "quic"}

// workload is a fan-out with one connection per subscriber. A rate of 0 saturates the subscribers.
type workload struct{ size, subscribers, rate int }

// metricSpec is a metric that both Felix and the compared system report.
type metricSpec struct {
	name, unit, key string
	invert          bool
	relation        relation
}

var (
	efficiency    = metricSpec{"deliveries per CPU second", "1/s", "broker_cpu_s_per_mdeliveries", true, atLeast}
	throughput    = metricSpec{"throughput", "1/s", "msgs_per_s", false, atLeast}
	residentSet   = metricSpec{"server RSS", "bytes", "broker_rss_bytes", false, atMost}
	medianLatency = metricSpec{"median latency", "us", "p50_from_send_us", false, atMost}
)

// factors has one value for TCP and one for QUIC, in the order of transports.
type factors = [len(transports)]float64

// target is the factor by which Felix should outperform the compared system. With a factor of 0, the ratio is reported
// but not checked.
type target struct {
	metricSpec
	factors factors
}

// transportCases adds the NATS fan-out and stalled-subscriber cases of `make bench-compare`.
func (s settings) transportCases(p *plan) {
	memory := target{residentSet, [...]float64{1.3, 0.8}}
	p.addNATSFanout(s, workload{256, 100, 0}, target{efficiency, [...]float64{6, 2.5}})
	p.addNATSFanout(s, workload{4 << 10, 100, 0}, target{efficiency, [...]float64{2, 0.8}})
	p.addNATSFanout(s, workload{64 << 10, 10, 0}, target{efficiency, [...]float64{1.2, 0.45}})
	p.addNATSFanout(s, workload{256, s.manySubscribers, 10}, target{efficiency, [...]float64{1.2, 0.7}}, memory)
	p.addNATSFanout(s, workload{256, s.quietSubscribers(), 1}, target{efficiency, [...]float64{1.4, 0.6}})
	p.addNATSFanout(s, workload{256, s.idleSubscribers, 1}, target{metricSpec: efficiency}, memory)
	p.addNATSFanout(s, workload{256, 1, 500}, target{medianLatency, [...]float64{1, 0.7}})
	s.idleSubscriberCases(p)

	const name = comparePrefix + "half stalled"
	p.addGroup(name, s.overEachTransport("slow", "--fanout", "100", "--stalled", "50", "--conns", "1")...)
	for _, t := range transports {
		p.addThresholdCell(name, "50 of 100 subscriptions stalled on one connection: share of rate kept, "+t, "",
			metricRef{command: t, key: "slow.healthy_rate_kept"}, atLeast, 0.9)
	}
}

// quietSubscribers returns the number of connections in the medium fan-out and reconnect cases.
func (s settings) quietSubscribers() int { return s.idleSubscribers * 4 / 10 }

// idleSubscriberCases adds the broker's CPU usage for subscribers that receive nothing.
func (s settings) idleSubscriberCases(p *plan) {
	const name = comparePrefix + "idle connections"
	n := strconv.Itoa(s.idleSubscribers * 3 / 10)
	s.warmup, s.duration = idleWarmup, idleDuration
	p.groups = append(p.groups, group{name: name, firstRoundOnly: true, commands: s.overEachTransport("idle", "--fanout", n, "--conns", n)})
	for _, t := range transports {
		p.addThresholdCell(name, fmt.Sprintf("%s idle subscribers: broker CPU as a share of one core, %s", n, t), "%",
			metricRef{command: t, key: "idle.broker_cpu_percent"}, atMost, 2)
	}
}

func (w workload) label() string {
	if w.rate > 0 {
		return fmt.Sprintf("%d B x %d at %d/s", w.size, w.subscribers, w.rate)
	}
	return fmt.Sprintf("%d B x %d", w.size, w.subscribers)
}

// flags returns the flags that Felix and the reference programs share.
func (w workload) flags() []string {
	// Shrink the publish window as subscribers increase. NATS buffers the window once per subscriber, and a larger
	// total slows it down.
	window := min(4<<20, 200<<20/max(w.subscribers, 1))
	return []string{"--size", strconv.Itoa(w.size), "--fanout", strconv.Itoa(w.subscribers), "--rate", strconv.Itoa(w.rate), "--window", strconv.Itoa(window)}
}

// timingFor returns s with the duration and warm-up that w needs.
func (s settings) timingFor(w workload) settings {
	if w.rate > 0 && w.subscribers > 1 {
		s.duration, s.warmup = max(s.duration, pacedDuration), pacedWarmup+settlePause+time.Duration(w.subscribers)*settlePerConn
	}
	if w.rate == 1 && w.subscribers == s.quietSubscribers() {
		s.duration = quietDuration
	}
	return s
}

// felixFanoutCommands returns one command per transport.
func (s settings) felixFanoutCommands(w workload) []command {
	scenario := "fanout"
	if w.rate > 0 {
		scenario = "latency"
	}
	return s.overEachTransport(append([]string{scenario, "--conns", strconv.Itoa(w.subscribers), "--config", connectionsConfig}, w.flags()...)...)
}

// addNATSFanout compares both transports with NATS, and QUIC with bare quic-go in the metric of the first target.
func (p *plan) addNATSFanout(s settings, w workload, targets ...target) {
	s = s.timingFor(w)
	label, commands := w.label(), s.felixFanoutCommands(w)
	name := comparePrefix + "fan-out " + label
	p.addPeerCells(name, label, nats, targets...)
	if w.rate > 0 && w.subscribers > 1 {
		for i, t := range transports {
			commands[i].derive = w.estimateRelays
			p.addReportCell(name, fmt.Sprintf("estimate: relays (4 cores, 8 GiB, half used) for 1M subscribers at %d/s, %s", w.rate, t), "",
				metricRef{command: t, key: relaysKey}, nil)
			if w.subscribers == s.idleSubscribers {
				p.addThresholdCell(name, fmt.Sprintf("%s: broker RSS per connection, %s", label, t), "bytes",
					metricRef{command: t, key: rssPerConnKey}, atMost, factors{20 << 10, 60 << 10}[i])
			}
		}
	}
	commands = slices.Insert(commands, 1, s.peerCommand(nats, append([]string{"fanout"}, w.flags()...)...))
	commands = append(commands, s.peerCommand(bareQUIC, append([]string{"quic-fanout"}, w.flags()...)...))
	p.addBareQUICCell(name, label, targets[0].metricSpec)
	p.addGroup(name, commands...)
}

// Felix over QUIC should reach these ratios to bare quic-go.
const (
	minBareQUICEfficiency = 0.95
	maxBareQUICLatency    = 1.2
)

// addBareQUICCell adds a row that compares Felix over QUIC with the library alone.
func (p *plan) addBareQUICCell(group, label string, m metricSpec) {
	limit := minBareQUICEfficiency
	if m.relation.lowerIsBetter() {
		limit = maxBareQUICLatency
	}
	p.addRatioCell(group, fmt.Sprintf("%s: %s, quic against %s", label, m.name, bareQUIC), m.unit,
		metricRef{"quic", m.key, m.invert}, metricRef{bareQUIC, m.key, m.invert}, m.relation, limit)
	p.cells[len(p.cells)-1].unplotted = true
}

// addPeerCells adds a row for each target and transport. The group must contain the commands from overEachTransport and a
// command with the name given by peer.
func (p *plan) addPeerCells(group, label, peer string, targets ...target) {
	for _, want := range targets {
		for i, t := range transports {
			limit := cmp.Or(want.factors[i], math.SmallestNonzeroFloat32)
			if want.relation == atMost {
				limit = 1 / limit
			}
			p.addRatioCell(group, fmt.Sprintf("%s: %s, %s", label, want.name, t), want.unit,
				metricRef{t, want.key, want.invert}, metricRef{peer, want.key, want.invert}, want.relation, limit)
		}
	}
}

func (s settings) timingFlags() []string {
	return []string{"--duration", s.duration.String(), "--warmup", cmp.Or(s.warmup, s.duration/4).String()}
}

// overEachTransport returns one `felix bench` command per transport, named after the transport.
func (s settings) overEachTransport(args ...string) []command {
	var commands []command
	for _, t := range transports {
		c := s.felixCommand(slices.Concat(args, s.timingFlags(), []string{"--transport", t})...)
		c.name = t
		commands = append(commands, c)
	}
	return commands
}
