package history

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Recorder builds a History from the reports of test clients. It is safe for concurrent use.
type Recorder struct {
	begin time.Time
	clock atomic.Int64
	acked atomic.Int64

	mu sync.Mutex
	// mu guards the following fields.
	sources    map[uint32]Source
	lastSource uint32
	publishes  []Publish
	readers    []*Reading
	finals     []Final
}

// NewRecorder returns a Recorder with an empty history.
func NewRecorder() *Recorder {
	return &Recorder{begin: time.Now(), sources: map[uint32]Source{}}
}

// Now returns the time on the history's clock. Each call returns a later time, even while simulated time stands still.
func (r *Recorder) Now() int64 {
	for {
		last := r.clock.Load()
		if now := max(int64(time.Since(r.begin)), last+1); r.clock.CompareAndSwap(last, now) {
			return now
		}
	}
}

// Source adds a publisher and returns its number.
func (r *Recorder) Source(s Source) uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastSource++
	r.sources[r.lastSource] = s
	return r.lastSource
}

// Published is the handle of a publish in flight.
type Published struct {
	r *Recorder
	i int
}

// Publish records the start of a publish.
func (r *Recorder) Publish(id ID) Published {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.publishes = append(r.publishes, Publish{ID: id, Call: now, Return: Never})
	return Published{r, len(r.publishes) - 1}
}

// Acked records that the publish was acknowledged at offset.
func (p Published) Acked(offset uint64) { p.recordOutcome(Acked, offset) }

// Refused records that the publish was rejected.
func (p Published) Refused() { p.recordOutcome(Refused, 0) }

// Unknown records that the outcome of the publish is unknown.
func (p Published) Unknown() { p.recordOutcome(Unknown, 0) }

func (p Published) recordOutcome(o Outcome, offset uint64) {
	now := p.r.Now()
	p.r.mu.Lock()
	defer p.r.mu.Unlock()
	e := &p.r.publishes[p.i]
	e.Outcome, e.Offset = o, offset
	if o == Acked {
		p.r.acked.Add(1)
	}
	if o != Unknown { // a publish with an unknown outcome may still take effect, so its return time stays Never
		e.Return = now
	}
}

// AckCount returns the number of acknowledgements so far.
func (r *Recorder) AckCount() int64 { return r.acked.Load() }

// Reading is the handle of an active subscriber.
type Reading struct {
	r *Recorder

	mu      sync.Mutex
	reader  Reader // guarded by mu
	stopped bool   // guarded by mu
}

// Reader adds a subscriber and returns its handle. The caller must set the argument's Call, Return and Start fields.
func (r *Recorder) Reader(reader Reader) *Reading {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := &Reading{r: r, reader: reader}
	r.readers = append(r.readers, d)
	return d
}

// Deliver records a received event.
func (d *Reading) Deliver(offset uint64, id ID, skipped, gap uint64) {
	now := d.r.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reader.Deliveries = append(d.reader.Deliveries, Delivery{At: now, Offset: offset, ID: id, Skipped: skipped, Gap: gap})
}

// Count returns the number of events received.
func (d *Reading) Count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.reader.Deliveries)
}

// Stop records that the subscriber has stopped.
func (d *Reading) Stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopped = true
}

// Stopped reports whether Stop was called.
func (d *Reading) Stopped() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stopped
}

// Shard returns the subscriber's shard.
func (d *Reading) Shard() Shard {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reader.Shard
}

// Next returns the offset after the last event, or the start offset if there was none.
func (d *Reading) Next() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := len(d.reader.Deliveries); n > 0 {
		return d.reader.Deliveries[n-1].Offset + 1
	}
	return d.reader.Start
}

// Final records a final read of a shard.
func (r *Recorder) Final(f Final) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.finals = append(r.finals, f)
}

// History returns a copy of the history so far.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := History{Sources: maps.Clone(r.sources), Publishes: slices.Clone(r.publishes), Finals: slices.Clone(r.finals)}
	for _, d := range r.readers {
		d.mu.Lock()
		reader := d.reader
		reader.Deliveries = slices.Clone(reader.Deliveries)
		d.mu.Unlock()
		h.Readers = append(h.Readers, reader)
	}
	return h
}
