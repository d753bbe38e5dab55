package nodeinfo

import (
	"encoding/json"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/internal/base/cputime"
	"felix.dev/felix/internal/rules/problem"
)

const sampleInterval = 5 * time.Second

// Collector builds a broker's reports. It is safe for concurrent use.
type Collector struct {
	queues  *registry.Total[queueFill]
	metrics *metrics.Metrics
	probe   func() admin.BrokerFacts
	started time.Time

	clients    atomic.Pointer[statsSources]                       // source of connection and load statistics; nil until SetServer is called
	oldCopies  atomic.Pointer[func() (unconfirmed, retained int)] // nil outside a cluster
	lastSample atomic.Pointer[sample]
	process    atomic.Pointer[json.RawMessage] // the argument of SetProcess
	stop, done chan struct{}                   // channels that stop the sampling goroutine and report its exit; nil before Start
}

type statsSources struct {
	server   *server.Server
	egress   *egress.Engine
	handOver func() *admin.HandOver
}

type sample struct {
	info      admin.BrokerFacts
	queueFill float64
}

// New returns a Collector. probe returns readiness, disk and certificates, and may block.
func New(streams *registry.Registry, m *metrics.Metrics, probe func() admin.BrokerFacts) *Collector {
	c := &Collector{queues: registry.NewTotal(streams, measureQueues), metrics: m, probe: probe, started: time.Now()}
	c.lastSample.Store(&sample{})
	c.process.Store(new(json.RawMessage))
	return c
}

// SetServer adds client connections and load to the reports.
func (c *Collector) SetServer(s *server.Server, e *egress.Engine, handOver func() *admin.HandOver) {
	c.clients.Store(&statsSources{s, e, handOver})
}

// SetOldCopies adds the copies that shard moves have left to the reports. count must not block.
func (c *Collector) SetOldCopies(count func() (unconfirmed, retained int)) { c.oldCopies.Store(&count) }

// SetProcess adds the facts from which other brokers find this broker's problems to the result of Encode.
func (c *Collector) SetProcess(p *problem.Process) {
	if data, err := json.Marshal(p); err == nil {
		c.process.Store(new(json.RawMessage(data)))
	}
}

// Start calls Sample in the background, immediately and then every sampleInterval, until Stop is called.
func (c *Collector) Start() {
	c.stop, c.done = make(chan struct{}), make(chan struct{})
	go func() {
		defer close(c.done)
		tick := time.NewTicker(sampleInterval)
		defer tick.Stop()
		for {
			c.Sample()
			select {
			case <-tick.C:
			case <-c.stop:
				return
			}
		}
	}()
}

// Stop ends the sampling. It waits at most one second for a sample in progress, which a hung disk may block.
func (c *Collector) Stop() {
	if c.stop == nil {
		return
	}
	close(c.stop)
	select {
	case <-c.done:
	case <-time.After(time.Second):
	}
}

// Sample calls the probe and measures the subscriber queues, for use by later reports. It may block.
func (c *Collector) Sample() {
	c.lastSample.Store(&sample{info: c.probe(), queueFill: c.queueFill()})
}

// queueFill returns the mean fill of the subscribers' queues. It visits the shards only if a client is connected.
func (c *Collector) queueFill() float64 {
	if k := c.clients.Load(); k == nil || k.server.Stats().Connections == 0 {
		return 0
	}
	sum := c.queues.Sum()
	return float64(sum.filled) / fullQueue / float64(max(sum.subscribers, 1))
}

// fullQueue is the value of queueFill.filled for one full queue. An integer sum does not accumulate rounding errors.
const fullQueue = 1 << 30

// queueFill sums the queues of subscribers.
type queueFill struct{ filled, subscribers int64 }

// Plus implements registry.Summand.
func (q queueFill) Plus(r queueFill, sign int64) queueFill {
	return queueFill{q.filled + sign*r.filled, q.subscribers + sign*r.subscribers}
}

func measureQueues(s *registry.Stream) (q queueFill) {
	for _, k := range s.LocalShards() {
		filled, n := k.QueueFill()
		q = q.Plus(queueFill{int64(filled * fullQueue), int64(n)}, 1)
	}
	return q
}

// Report returns the last sample with current counters.
func (c *Collector) Report() admin.BrokerFacts {
	last := c.lastSample.Load()
	out := last.info
	out.Started = c.started
	if count := c.oldCopies.Load(); count != nil {
		out.UnconfirmedCopies, out.RetainedCopies = (*count)()
	}
	if k := c.clients.Load(); k != nil {
		n := k.server.Network()
		out.Clients = k.server.Stats().Connections
		out.UDP = admin.UDPBuffers{Wanted: n.WantedBuffer, Receive: n.ReadBuffer, Send: n.WriteBuffer}
		out.Load = &admin.Load{
			At: time.Now().UTC(), IngressBytes: c.metrics.Publish.Bytes.Total(), EgressBytes: k.egress.Stats().Bytes,
			CPUSeconds: cputime.Used().Seconds(), QueueFill: last.queueFill, HandOver: k.handOver(),
		}
	}
	return out
}

// Encode returns the report as the JSON that peers exchange, or nil if it cannot be encoded.
func (c *Collector) Encode() json.RawMessage {
	data, err := json.Marshal(struct {
		admin.BrokerFacts

		Process json.RawMessage `json:"process,omitempty"`
	}{c.Report(), *c.process.Load()})
	if err != nil {
		return nil
	}
	return data
}

// Decode parses the result of Encode. It returns nil for an empty or incompatible report.
func Decode(data json.RawMessage) *admin.BrokerFacts {
	if len(data) == 0 {
		return nil
	}
	var out admin.BrokerFacts
	if json.Unmarshal(data, &out) != nil {
		return nil
	}
	return &out
}

// DecodeProcess returns the argument of SetProcess from the result of Encode. It returns nil if there is none, as in the
// reports of releases up to 0.5.0.
func DecodeProcess(data json.RawMessage) *problem.Process {
	var out struct {
		Process *problem.Process `json:"process"`
	}
	if json.Unmarshal(data, &out) != nil {
		return nil
	}
	return out.Process
}
