package route

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Place is this broker's handle for one shard, which routes publishes to the shard's owner. It implements stream.Place.
//
// All publishes in flight have one destination and were sent in order. If one is returned for a retry, sending pauses
// until the others have completed or returned, and then resumes in the original order. A batch therefore never
// overtakes another of its shard.
type Place struct {
	f   *Forwarder
	key Key

	mu      sync.Mutex
	waiting []*entry // ordered by seq
	back    []*entry // were sent, and must be retried
	seq     uint64
	written uint64 // seq after the last entry that is known to be written
	bytes   int64  // of waiting and returned

	to            destination // of the publishes in flight
	underway      int
	underwayBytes int64
	round         uint32 // of forwarded publishes; increases when returned entries are requeued

	pumping bool // a goroutine is in send
	removed error

	held    bool   // the waiting entries have no usable destination
	reason  string // why they are held
	heldN   int    // this shard's part of Forwarder.held
	retryAt time.Time
	why     string // why sending is delayed until retryAt
	backoff time.Duration
	newest  uint64 // highest owner generation that has been tried
	hint    State  // the owner that the previous owner named

	listed   bool      // the watcher tracks this handle
	listedAt time.Time // when the tracking began
	due      time.Time // no later than the earliest expiry of an entry
}

// destination receives a shard's publishes: either the local shard or its remote owner.
type destination struct {
	shard *stream.Shard
	link  *link
	owner *stream.Owner // set with link
}

func (t *destination) none() bool { return t.shard == nil && t.link == nil }

// matches reports whether s names this destination. It ignores a remote owner's address and generation.
func (t *destination) same(s *State) bool {
	if s.Local != nil {
		return t.shard == s.Local
	}
	return t.link != nil && t.link.node == s.Node
}

// Here returns the shard if this broker serves it. Otherwise it returns the owner, or the reason why there is none.
func (p *Place) Here() (*stream.Shard, *stream.Elsewhere) {
	s := p.state()
	switch {
	case s.Local != nil:
		return s.Local, nil
	case s.Node != "" && s.Addr != "":
		return nil, &stream.Elsewhere{NodeID: s.Node, Addr: s.Addr, Generation: s.Generation}
	}
	return nil, &stream.Elsewhere{Generation: s.Generation, Reason: cmp.Or(s.Reason, stream.ReasonNotReady), Lost: s.Lost}
}

// Generation returns the generation of the shard's owner.
func (p *Place) Generation() uint64 { return p.f.cfg.Table.Lookup(p.key).Generation }

func (p *Place) state() State {
	s := p.f.cfg.Table.Lookup(p.key)
	if s.Local != nil || s.Gone {
		return s
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.correct(s)
}

// applyHint returns the owner hint instead of s if the hint is newer. The caller holds mu.
func (p *Place) correct(s State) State {
	if p.hint.Node != "" && p.hint.Generation > s.Generation && s.Local == nil {
		return p.hint
	}
	return s
}

// Publish routes a batch to its shard. It sends the batch at once unless earlier ones are queued.
func (p *Place) Publish(pub *stream.Publish) {
	e := newEntry(p, pub)
	p.mu.Lock()
	if err := p.refusing(e); err != nil {
		p.mu.Unlock()
		e.finish(stream.Result{Err: err})
		return
	}
	e.seq = p.seq
	p.seq++
	if !p.pumping && len(p.waiting)+len(p.back) == 0 {
		// Publishes to a local shard bypass the queue, so that they run concurrently.
		if s := p.f.cfg.Table.Lookup(p.key); s.Local != nil && (p.underway == 0 || p.to.shard == s.Local) {
			p.to = destination{shard: s.Local}
			p.underway++
			p.mu.Unlock()
			pub.Done = e.local
			s.Local.Publish(pub)
			return
		}
	}
	p.queue(e, p.f.now())
	p.mu.Unlock()
	p.pump()
}

// admissionError returns why e cannot be accepted, or nil. The caller holds mu.
func (p *Place) refusing(e *entry) error {
	cfg := &p.f.cfg
	switch {
	case p.removed != nil:
		return p.removed
	case p.f.closed.Load():
		return draining()
	case p.to.shard != nil && len(p.waiting) == 0: // a local shard applies its own limits
		return nil
	case len(p.waiting)+len(p.back)+p.underway >= cfg.ShardEntries,
		p.bytes+p.underwayBytes > 0 && p.bytes+p.underwayBytes+e.size() > cfg.ShardBytes:
		return overloaded("too many publishes are queued for the shard's broker")
	}
	return nil
}

// queue appends e to the waiting entries. The caller holds mu.
func (p *Place) queue(e *entry, now time.Time) {
	if e.deadline.IsZero() {
		e.deadline = now.Add(p.f.cfg.AnswerTimeout)
	}
	p.waiting = append(p.waiting, e)
	p.bytes += e.size()
	p.soonest(e.deadline)
}

func (p *Place) soonest(t time.Time) {
	if p.due.IsZero() || t.Before(p.due) {
		p.due = t
	}
}

// handleResult is called once for each attempt to send an entry.
func (p *Place) answered(e *entry, r stream.Result, remote bool) {
	if r.Err != nil {
		switch v := classify(r.Err, remote); {
		case v == again, v == unsure && e.pub.HasProducer:
			e.maybe = e.maybe || v == unsure
			p.takeBack(e, r.Err)
			return
		case e.maybe && !isRefused(r.Err):
			r.Err = unknown("an earlier attempt to write the publish may have succeeded")
		}
	}
	p.mu.Lock()
	p.settle(e)
	if r.Err == nil {
		p.backoff, p.retryAt = 0, time.Time{}
		p.written = max(p.written, e.seq+1)
	}
	more := len(p.waiting)+len(p.back) > 0
	p.mu.Unlock()
	e.finish(r)
	switch {
	case !more:
	case remote:
		p.pump()
	default: // a shard's commit callback must not publish to a shard
		p.f.look(p)
	}
}

// removeInFlight stops counting e as in flight. The caller holds mu.
func (p *Place) settle(e *entry) {
	p.underway--
	if p.to.link != nil {
		p.underwayBytes -= e.size()
	}
}

// timedOut fails an entry that a link did not complete in time.
func (p *Place) gaveUp(e *entry, why error) {
	p.mu.Lock()
	p.settle(e)
	p.mu.Unlock()
	e.finish(stream.Result{Err: why})
	p.pump()
}

// recordHint stores the owner that a rejection named. It ignores a hint that is not newer than the destination, so that
// a publish cannot bounce between two brokers.
func (p *Place) hinted(h State) {
	if h.Node == "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if h.Node != p.f.cfg.Self && p.to.owner != nil && h.Generation > p.to.owner.Generation && h.Generation > p.hint.Generation {
		p.hint = h
	}
}

// returnForRetry retains an entry whose attempt failed and can be repeated.
func (p *Place) takeBack(e *entry, err error) {
	now := p.f.now()
	p.mu.Lock()
	p.settle(e)
	e.last = err
	if e.deadline.IsZero() {
		e.deadline = now.Add(p.f.cfg.AnswerTimeout)
	}
	if gone := p.removed; gone != nil {
		p.mu.Unlock()
		if e.maybe {
			gone = e.expired("")
		}
		e.finish(stream.Result{Err: gone})
		return
	}
	if p.to.link != nil && p.hint.Node == p.to.link.node { // the hint was wrong as well
		p.hint = State{}
	}
	p.back = append(p.back, e)
	p.bytes += e.size()
	p.soonest(e.deadline)
	p.retryLater(now, err)
	p.f.m.Again.Inc()
	p.mu.Unlock()
	p.f.look(p)
}

// retryLater applies exponential backoff after a rejection. The caller holds mu.
func (p *Place) retryLater(now time.Time, err error) {
	p.why = stream.ReasonNotReady
	if e, ok := errors.AsType[*stream.Error](err); ok && e.Code == wire.CodeShardUnavailable {
		p.why = e.Reason
	}
	if now.Before(p.retryAt) {
		return
	}
	p.backoff = min(max(2*p.backoff, firstRetry), lastRetry)
	p.retryAt = now.Add(p.backoff)
}

const (
	firstRetry = 10 * time.Millisecond
	lastRetry  = 250 * time.Millisecond
)

// requeue moves the returned entries back into the queue in their original order. It rejects those that a later publish
// has overtaken, which happens if a shard stops and resumes accepting between the two. The caller holds mu.
func (p *Place) merge(refused *[]*entry) {
	for _, e := range p.back {
		if e.seq >= p.written || e.pub.HasProducer { // sequence numbers protect the order of idempotent batches
			p.waiting = append(p.waiting, e)
			continue
		}
		p.bytes -= e.size()
		e.last = e.expired(stream.ReasonNotReady)
		*refused = append(*refused, e)
	}
	clear(p.back)
	p.back = p.back[:0]
	slices.SortFunc(p.waiting, func(a, b *entry) int { return cmp.Compare(a.seq, b.seq) })
	p.round++
}
