package bench

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	// Histograms record microseconds, up to two minutes, with three significant digits.
	histogramMax    = int64(2 * time.Minute / time.Microsecond)
	histogramDigits = 3
	recorderShards  = 8
	plotSlots       = 72 // columns of a plot on an 80 character terminal
)

// recorder collects latencies. It has several sets of histograms, so that subscribers rarely contend for a lock.
type recorder struct {
	base         time.Time     // origin of the run's clock
	measureFrom  atomic.Int64  // start of the measurement, or MaxInt64 before begin; earlier records are ignored
	slotDuration time.Duration // time covered by one plot column; 0 disables the plot
	shards       [recorderShards]recorderShard
}

type recorderShard struct {
	mu            sync.Mutex
	fromScheduled *hdrhistogram.Histogram // latency from the scheduled send time
	fromSend      *hdrhistogram.Histogram // latency from the Publish call
	// slots has one lower-precision histogram per plot column, allocated on demand. Each records latency from the
	// scheduled send time.
	slots []*hdrhistogram.Histogram
	_     [64]byte
}

func newRecorder(base time.Time, plot time.Duration) *recorder {
	r := &recorder{base: base, slotDuration: plot / plotSlots}
	r.measureFrom.Store(math.MaxInt64)
	for i := range r.shards {
		s := &r.shards[i]
		s.fromScheduled = hdrhistogram.New(1, histogramMax, histogramDigits)
		s.fromSend = hdrhistogram.New(1, histogramMax, histogramDigits)
		if r.slotDuration > 0 {
			s.slots = make([]*hdrhistogram.Histogram, plotSlots)
		}
	}
	return r
}

// now returns the time since base. It is never 0, because 0 marks a record without a timestamp.
func (r *recorder) now() time.Duration { return time.Since(r.base) + 1 }

func (r *recorder) begin() { r.measureFrom.Store(int64(r.now())) }

// record adds the latency of one received record, unless the record was scheduled before the measurement began.
func (r *recorder) record(shard int, st stamp, now time.Duration) {
	from := time.Duration(r.measureFrom.Load())
	if st.scheduledAt < from {
		return
	}
	s := &r.shards[shard%recorderShards]
	us := clampMicros(now - st.scheduledAt)
	s.mu.Lock()
	defer s.mu.Unlock()
	// The value was clamped to the histogram's range, so RecordValue cannot fail.
	_ = s.fromScheduled.RecordValue(us)
	_ = s.fromSend.RecordValue(clampMicros(now - st.scheduledAt - st.sendDelay))
	if r.slotDuration == 0 {
		return
	}
	i := min(int((st.scheduledAt-from)/r.slotDuration), plotSlots-1)
	if s.slots[i] == nil {
		s.slots[i] = hdrhistogram.New(1, histogramMax, 2)
	}
	_ = s.slots[i].RecordValue(us)
}

func clampMicros(d time.Duration) int64 {
	return min(max(int64((d+time.Microsecond/2)/time.Microsecond), 1), histogramMax)
}

// quantiles summarizes a histogram, in microseconds.
type quantiles struct {
	Count               int64
	P50, P99, P999, Max float64
}

func summarize(h *hdrhistogram.Histogram) quantiles {
	return quantiles{
		Count: h.TotalCount(),
		P50:   float64(h.ValueAtPercentile(50)),
		P99:   float64(h.ValueAtPercentile(99)),
		P999:  float64(h.ValueAtPercentile(99.9)),
		Max:   float64(h.Max()),
	}
}

// summary merges the recorder's histograms. It returns the latencies from the scheduled and the actual send time.
func (r *recorder) summary() (due, sent quantiles) {
	d := hdrhistogram.New(1, histogramMax, histogramDigits)
	s := hdrhistogram.New(1, histogramMax, histogramDigits)
	for i := range r.shards {
		shard := &r.shards[i]
		shard.mu.Lock()
		d.Merge(shard.fromScheduled)
		s.Merge(shard.fromSend)
		shard.mu.Unlock()
	}
	return summarize(d), summarize(s)
}

// series returns the median and 99th percentile of each plot column. An empty column repeats the previous one.
func (r *recorder) series() (p50, p99 []float64) {
	for i := range plotSlots {
		h := hdrhistogram.New(1, histogramMax, 2)
		for k := range r.shards {
			s := &r.shards[k]
			s.mu.Lock()
			if s.slots != nil && s.slots[i] != nil {
				h.Merge(s.slots[i])
			}
			s.mu.Unlock()
		}
		switch q := summarize(h); {
		case q.Count > 0:
			p50, p99 = append(p50, q.P50), append(p99, q.P99)
		case len(p50) > 0:
			p50, p99 = append(p50, p50[len(p50)-1]), append(p99, p99[len(p99)-1])
		}
	}
	return p50, p99
}
