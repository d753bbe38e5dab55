package broker

import (
	"math"
	"time"

	"felix.dev/felix/broker/admin"
)

// load is how much there is to do, for whoever decides how many brokers there are to be.
// There are clients already: the engine is there.
func (f *nodeInfo) load() *admin.Load {
	return &admin.Load{
		At: time.Now().UTC(), IngressBytes: f.b.metrics.Publish.Bytes.Total(), EgressBytes: f.b.engine.Stats().Bytes,
		CPUSeconds: cpuTime().Seconds(), QueueFill: math.Float64frombits(f.fill.Load()),
	}
}

// lookAtQueues finds out how full those of the readers are. Every reader is asked, so it
// is not done for each report.
func (f *nodeInfo) lookAtQueues() {
	filled, readers := 0.0, 0
	if f.b.streams != nil {
		for _, v := range f.b.streams.all() {
			for _, k := range v.here() {
				sum, n := k.QueueFill()
				filled, readers = filled+sum, readers+n
			}
		}
	}
	f.fill.Store(math.Float64bits(filled / max(float64(readers), 1)))
}
