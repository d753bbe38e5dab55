package client

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

// All batches of a publisher are built for the same shard count. When that count is outdated, the publisher reroutes:
//
//  1. It holds the batches that were never sent, and those that a broker rejects with shards_sealed. They stay in their
//     queues, so limits, timeouts and Flush apply to them as usual.
//  2. It waits for the outcome of the other batches. Retries keep the old count, so that they are deduplicated.
//  3. It switches to the new count, and enqueues the held records again in their original order.
//
// A key therefore never has records in flight to two shards. Except for reroute, the functions below require Publisher.mu.

const (
	// rerouteLookupInterval is how often the shard count is requested if no shards_changed accompanies a rejection.
	rerouteLookupInterval = 100 * time.Millisecond
	// maxRerouteLookups is the number of such intervals after which the held records are sent with the old count again.
	// The lookups may be reaching a lagging broker, whereas a broker that receives an outdated pin reports its count.
	maxRerouteLookups = 10
)

// errRerouted ends a transport stream so that the queue requests a producer ID from the same broker, without a backoff.
var errRerouted = errors.New("the shard count has changed, so a new producer ID is required")

// rerouting is a change of the shard count that is in progress.
type rerouting struct {
	target *routing      // the newest routing; it has the old count until the new one is known
	wake   chan struct{} // capacity 1; signals that the target has changed or a batch has settled
}

// newestRouting returns the routing that the publisher uses, or is about to use.
func (p *Publisher) newestRouting() *routing {
	if p.rerouting != nil {
		return p.rerouting.target
	}
	return p.routing
}

// rerouteTo starts to reroute, or replaces the target.
func (p *Publisher) rerouteTo(target *routing) {
	if p.rerouting == nil {
		r := &rerouting{wake: make(chan struct{}, 1)}
		p.rerouting = r
		p.running.Go(func() { p.reroute(r) })
	}
	p.rerouting.target = target
	p.wakeRerouting()
}

func (p *Publisher) wakeRerouting() {
	if p.rerouting != nil {
		sleep.Wake(p.rerouting.wake)
	}
}

// reroute waits until the held batches can be rebuilt. Config.PublishTimeout limits the wait for the other batches.
func (p *Publisher) reroute(r *rerouting) {
	tick := time.NewTicker(rerouteLookupInterval)
	defer tick.Stop()
	for lookups, done := 0, false; !done; {
		lookupDue := false
		select {
		case <-r.wake:
		case <-tick.C:
			lookupDue = true
		case <-p.lifetime.Done():
		}
		p.mu.Lock()
		switch {
		case p.flushed || p.lifetime.Err() != nil:
			done = true
		case r.target.Shards == p.routing.Shards && lookups < maxRerouteLookups:
			if lookupDue {
				lookups++
				p.lookUpRouting(0)
			}
		case !slices.ContainsFunc(p.queues, (*publishQueue).awaitsOutcome):
			p.rebuild()
			done = true
		}
		p.mu.Unlock()
	}
}

// holds reports whether b waits to be rebuilt.
func (p *Publisher) holds(b *batch) bool {
	return p.rerouting != nil && b.sendCount == 0 && b.drainErr == nil
}

func (q *publishQueue) awaitsOutcome() bool {
	return slices.ContainsFunc(q.batches, func(b *batch) bool { return b != nil && !q.p.holds(b) })
}

// sent returns the unfinished batches that were sent on the current transport stream and are not held.
func (q *publishQueue) sent() []*batch { return slices.DeleteFunc(q.unfinished(q.next), q.p.holds) }

// pinsExactly reports whether b is sent with an exact pin. An Unacked publisher would not see a rejection, so it uses
// the pin with which a broker stores an outdated batch.
func (q *publishQueue) pinsExactly(b *batch) bool {
	return b.shards.Count != 0 && q.pin.supported && !q.p.cfg.Unacked
}

// handleSealed holds a batch that was rejected with shards_sealed.
func (q *publishQueue) handleSealed(b *batch) error {
	if b.sequenced {
		q.skippedSequence = true
	} else if b.unresolved > 1 {
		b.maybeStored = true
	}
	b.sendCount = 0
	q.decrementInflight()
	q.p.rerouteTo(q.p.newestRouting())
	if q.draining {
		return q.finishDrain()
	}
	return nil
}

// rebuild ends the rerouting. Every unfinished batch is held.
func (p *Publisher) rebuild() {
	var held []*batch
	for _, q := range p.queues {
		q.failStoppedBatches() // their records must not continue in another queue
		for _, b := range q.unfinished(len(q.batches)) {
			q.remove(b)
			held = append(held, b)
		}
		q.singleWriteAt = time.Time{} // prevents writeDirect, which could finish a batch before its sources are set
		if q.skippedSequence {
			q.resetProducer()
			q.leaveReason = cmp.Or(q.leaveReason, errRerouted)
		}
	}
	p.routing, p.rerouting = p.rerouting.target, nil
	p.leaders.interval, p.brokersMayLagUntil = minProbeInterval, time.Now().Add(wire.AdditionMargin)
	for _, r := range inPublishOrder(held) {
		p.moveRecord(r)
	}
	for _, b := range held {
		p.recycle(b)
	}
	for _, q := range p.queues {
		for _, b := range q.openBatches {
			if b != nil {
				q.seal(b) // a new record must not inherit the deadline of the moved ones
			}
		}
		q.wakeWriter()
	}
}

// heldRecord is a record of a held batch.
type heldRecord struct {
	serial     uint64
	batch      *batch
	payload    []byte
	attributes *wire.AttributeReader // shared by the records of the batch
}

// inPublishOrder merges the records of the batches, because a shard can receive keys from several others.
func inPublishOrder(held []*batch) []heldRecord {
	var records []heldRecord
	for _, b := range held {
		serial, steps, attributes := b.serial, b.serialSteps, b.meta.encoded.Reader(0)
		for _, payload := range (wire.Records{Count: b.count, Bytes: b.records}).All() {
			records = append(records, heldRecord{serial, b, payload, &attributes})
			step, n := binary.Uvarint(steps)
			serial, steps = serial+max(step, 1), steps[n:]
		}
	}
	slices.SortFunc(records, func(a, b heldRecord) int { return cmp.Compare(a.serial, b.serial) })
	return records
}

// moveRecord enqueues the next record of a held batch again. It keeps its share of the budget, and its deadline.
func (p *Publisher) moveRecord(r heldRecord) {
	b, a := r.batch, r.attributes.Next()
	m := Message{Key: a.Key, Keyed: a.Keyed, Payload: r.payload, ID: string(a.ID)}
	if b.keyOmitted {
		m.Key, m.Keyed = b.key, true
	}
	pending := p.enqueue(&m, &a)
	b.moved = append(b.moved, pending)
	to := pending.batch
	if n := len(to.sources); n == 0 || to.sources[n-1] != b {
		to.sources, to.maybeStored = append(to.sources, b), to.maybeStored || b.maybeStored
		b.successors++
		if b.created.Before(to.created) {
			to.created = b.created
		}
	}
}

// complete publishes the result of b, and of each rebuilt batch whose last pending records were in b.
func (b *batch) complete() {
	for _, source := range b.sources {
		if source.successors--; source.successors == 0 {
			source.complete()
		}
	}
	b.sources = nil
	close(b.done)
}

// awaitsConfirmation reports whether b must wait until the broker has accepted a batch with the new shard count. A
// lagging broker could reject one batch, catch up and store the next. Only sequence numbers would prevent that.
func (q *publishQueue) awaitsConfirmation(b *batch, now time.Time) bool {
	return q.confirmed != b.shards && q.inflight > 0 && q.pinsExactly(b) && !q.p.cfg.usesSequences() && now.Before(q.p.brokersMayLagUntil)
}
