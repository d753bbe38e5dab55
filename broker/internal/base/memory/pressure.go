package memory

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// SmallWriteBytes is the size of a write to a subscriber under pressure, and of the buffers that the write may retain.
const SmallWriteBytes = 4 << 10

// A stall is measured in sweeps, so that a pause of the broker's own process does not count.
const (
	sweepInterval = 100 * time.Millisecond
	// stalledSweeps is the stall after which a holder may be ended, and urgentSweeps replaces it if other work is refused.
	stalledSweeps, urgentSweeps = 50, 10
	// releaseSweeps is how long an ended holder may take to release its memory before others are ended in its place.
	releaseSweeps = 15
)

// A Holder retains memory until a client reads. It charges that memory itself.
type Holder interface {
	// Holding returns the bytes that End would free, and a counter that changes when the client reads. If the bytes
	// count against a tenant's limit on unread responses, owner identifies that limit. Holding must not take a lock.
	Holding() (bytes int64, progress uint64, owner any)
	// End disconnects the client or ends its subscription. It must not block.
	End()
}

// A Part is an owner within a separate broker-wide limit.
type Part interface {
	// Whole identifies that limit. It returns nil for the general limit on unread responses.
	Whole() any
}

// refusal is a limit on unread responses that is full, and the stall after which its holders end.
type refusal struct {
	limit  any // an owner, or the result of its Whole method
	sweeps int
}

// selects reports whether the refusal ends a holder.
func (r refusal) selects(s *stall) bool {
	var whole any
	if part, ok := s.owner.(Part); ok {
		whole = part.Whole()
	}
	return s.owner != nil && s.sweeps >= r.sweeps && (r.limit == s.owner || r.limit == whole)
}

type pressure struct {
	high, sweeping atomic.Bool

	mu      sync.Mutex
	holders map[Holder]*stall
	refused []refusal // since the last sweep
}

// stall is the state of a Holder at the last sweep.
type stall struct {
	holder   Holder
	bytes    int64
	progress uint64
	sweeps   int // since the last progress, or since the holder was ended
	owner    any
	ended    bool
}

// UnderPressure reports whether data for clients uses too much memory. Writers must then retain at most SmallWriteBytes
// while they wait for a client, apart from memory that can be revoked.
func (b *Budget) UnderPressure() bool { return b != nil && b.pressure.high.Load() }

// Watch lets the budget end h if it stalls while memory is short.
func (b *Budget) Watch(h Holder) {
	if b != nil {
		b.pressure.mu.Lock()
		defer b.pressure.mu.Unlock()
		b.pressure.holders[h] = &stall{holder: h}
	}
}

// Unwatch undoes Watch. A sweep that has already begun may still end h.
func (b *Budget) Unwatch(h Holder) {
	if b != nil {
		b.pressure.mu.Lock()
		defer b.pressure.mu.Unlock()
		delete(b.pressure.holders, h)
	}
}

// NoteRefusedResponse reports that a limit on unread responses is full. limit is an owner, the Whole of owners, or nil for
// the broker's general limit. The budget then ends the stalled holders of those responses.
func (b *Budget) NoteRefusedResponse(limit any) { b.noteRefusal(refusal{limit, urgentSweeps}) }

// NoteRefusedSlowResponse is like NoteRefusedResponse for a limit whose holders are expected to pause.
func (b *Budget) NoteRefusedSlowResponse(limit any) { b.noteRefusal(refusal{limit, stalledSweeps}) }

func (b *Budget) noteRefusal(r refusal) {
	if b == nil {
		return
	}
	p := &b.pressure
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.refused, r) {
		p.refused = append(p.refused, r)
	}
	b.scheduleSweep()
}

func (p *pressure) takeRefused() (refused []refusal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	refused, p.refused = p.refused, nil
	return refused
}

// egressThreshold returns the use of Egress above which the budget is under pressure. The other half of the available
// memory is for rings, requests and the small buffers of further stalled clients.
func (b *Budget) egressThreshold() int64 {
	u := b.Usage()
	return max((b.Limit()-u.Stored()-u[Connections]-u[Subscriptions])/2, b.Limit()/6)
}

// updatePressure recomputes UnderPressure, and reports whether stalled holders may have to be ended.
func (b *Budget) updatePressure() bool {
	used, exhausted := b.Used(Egress), b.Exhausted()
	high := used > b.Guaranteed() && (exhausted || used > b.egressThreshold())
	if high != b.pressure.high.Load() {
		b.pressure.high.Store(high)
	}
	return high || exhausted
}

func (b *Budget) scheduleSweep() {
	if p := &b.pressure; !p.sweeping.Load() && p.sweeping.CompareAndSwap(false, true) {
		time.AfterFunc(sweepInterval, b.sweep)
	}
}

// sweep ends the holders that have stalled the longest. It repeats while memory is short and holders have some.
func (b *Budget) sweep() {
	need := shortage{spared: b.Guaranteed(), sweeps: stalledSweeps, responses: b.pressure.takeRefused()}
	if b.updatePressure() {
		need.bytes = b.Used(Egress) - b.egressThreshold()/4*3
	}
	if b.Exhausted() {
		need.bytes, need.sweeps = max(need.bytes, b.total.Load()-b.Limit()), urgentSweeps
	}
	stalls := b.pressure.sample()
	victims := need.choose(stalls)
	for _, s := range victims {
		s.ended, s.sweeps = true, 0
		s.holder.End()
	}
	if len(victims) > 0 {
		b.refusals[Egress].Add(uint64(len(victims)))
		b.log.Warn("ending subscriptions and connections that have stopped reading, because memory is short; their clients can resume",
			slog.Int("count", len(victims)), slog.Int64("used", b.Used(Egress)), slog.Int64("budget", b.Limit()))
	}
	if b.pressure.sweeping.Store(false); b.updatePressure() && len(stalls) > 0 {
		b.scheduleSweep()
	}
}

// sample returns the holders that have memory. Only the running sweep may use the result.
func (p *pressure) sample() (stalls []*stall) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for h, s := range p.holders {
		before := s.progress
		s.bytes, s.progress, s.owner = h.Holding()
		if s.sweeps++; s.bytes == 0 || s.progress != before {
			s.sweeps = 0
		}
		if s.bytes > 0 {
			stalls = append(stalls, s)
		}
	}
	return stalls
}

// shortage is the memory that a sweep should free.
type shortage struct {
	bytes     int64
	spared    int64     // stalled holders may always retain this much together
	sweeps    int       // the shortest stall that may be ended
	responses []refusal // their stalled holders end regardless of bytes
}

// choose returns the holders to end. It sorts stalls.
func (n shortage) choose(stalls []*stall) (victims []*stall) {
	var stalled int64
	for _, s := range stalls {
		if s.ended && s.sweeps < releaseSweeps {
			n.bytes -= s.bytes
		} else if !s.ended && s.sweeps > 0 {
			stalled += s.bytes
		}
	}
	slices.SortFunc(stalls, func(a, b *stall) int { return cmp.Or(b.sweeps-a.sweeps, cmp.Compare(b.bytes, a.bytes)) })
	for _, s := range stalls {
		forBytes := n.bytes > 0 && stalled > n.spared && s.sweeps >= n.sweeps
		forResponses := slices.ContainsFunc(n.responses, func(r refusal) bool { return r.selects(s) })
		if !s.ended && (forBytes || forResponses) {
			victims, n.bytes, stalled = append(victims, s), n.bytes-s.bytes, stalled-s.bytes
		}
	}
	return victims
}
