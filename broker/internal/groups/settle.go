package groups

import (
	"slices"

	"felix.dev/felix/broker/wire"
)

// findDelivered returns the delivered but unacknowledged record at offset. It returns nil if the record is finished,
// and an error if the record was never delivered.
func (g *group) findDelivered(at shardView, offset uint64) (*entry, error) {
	switch {
	case offset < g.next:
		return g.find(offset), nil
	case offset >= at.tail:
		return nil, invalidError("offset %d is not below the end of the shard, %d", offset, at.tail)
	}
	return nil, staleClaimError(offset, wire.RetryNow)
}

// findClaim returns the record at offset if it is still claimed by the given delivery attempt, and nil otherwise.
func (g *group) findClaim(offset uint64, attempts uint32) *entry {
	if e := g.find(offset); e != nil && e.attempts == attempts && (e.status == claimed || e.status == reserved) {
		return e
	}
	return nil
}

func (g *group) ack(at shardView, offset uint64) error {
	e, err := g.findDelivered(at, offset)
	if e != nil {
		e.status = finished
	}
	return err
}

func (g *group) nack(at shardView, offset uint64, attempts uint32, delayMS uint64) error {
	e, err := g.findDelivered(at, offset)
	switch {
	case attempts != 0 && g.findClaim(offset, attempts) == nil:
		return staleClaimError(offset, wire.RetryFatal)
	case e == nil:
	case delayMS == 0:
		e.set(available, 0)
	default:
		e.set(delayed, at.now+clampMillis(delayMS))
	}
	return err
}

func (g *group) extend(at shardView, offset uint64, attempts uint32, ms uint64) error {
	if ms == 0 {
		return invalidError("extend_ms must be positive")
	}
	e := g.findClaim(offset, attempts)
	if e == nil {
		return staleClaimError(offset, wire.RetryFatal)
	}
	e.deadline = at.now + clampMillis(ms)
	return nil
}

// release makes a claimed record available again without counting the delivery, because its processing never began.
func (g *group) release(offset uint64, attempts uint32) error {
	e := g.findClaim(offset, attempts)
	if e == nil {
		return staleClaimError(offset, wire.RetryFatal)
	}
	e.set(available, 0)
	e.attempts--
	return nil
}

// settle applies a batch of acks, nacks, extensions and releases. It returns the offsets whose claims were stale.
func (g *group) settle(at shardView, ranges []wire.GroupRange) (stale []uint64, err error) {
	if err := validateRanges(ranges); err != nil {
		return nil, err
	}
	for _, r := range ranges {
		for offset := r.Offset; offset < r.Offset+uint64(r.Count); offset++ {
			switch r.Action {
			case wire.GroupActionAck:
				err = g.ack(at, offset)
			case wire.GroupActionNack:
				err = g.nack(at, offset, r.Attempts, r.Millis)
			case wire.GroupActionExtend:
				err = g.extend(at, offset, r.Attempts, r.Millis)
			case wire.GroupActionRelease:
				err = g.release(offset, r.Attempts)
			}
			if err != nil {
				stale = append(stale, offset)
			}
		}
	}
	return stale, nil
}

func validateRanges(ranges []wire.GroupRange) error {
	var total uint64
	for _, r := range ranges {
		switch r.Action {
		case wire.GroupActionAck, wire.GroupActionNack, wire.GroupActionRelease:
		case wire.GroupActionExtend:
			if r.Millis == 0 {
				return invalidError("ms must be positive to extend a claim")
			}
		default:
			return invalidError("unknown action %.32q", r.Action)
		}
		if r.Offset+uint64(r.Count) <= r.Offset {
			return invalidError("the range at offset %d is empty or overflows", r.Offset)
		}
		total += uint64(r.Count)
	}
	if total > wire.MaxGroupBatch {
		return limitError("batch_too_large", "the request settles %d records, the limit is %d", total, wire.MaxGroupBatch)
	}
	return nil
}

// moveToDeadLetters adds a record to the dead-letter list and finishes it. It reports false if the list is full.
func (g *group) moveToDeadLetters(e *entry) bool {
	if i, listed := slices.BinarySearch(g.deadLetters, e.offset); !listed {
		if len(g.deadLetters) >= maxDeadLetters {
			return false
		}
		g.deadLetters = slices.Insert(g.deadLetters, i, e.offset)
	}
	e.status = finished
	return true
}

func (g *group) deadLetter(at shardView, offset uint64) error {
	e, err := g.findDelivered(at, offset)
	switch {
	case err != nil:
		return err
	case e == nil:
		return invalidError("offset %d is already finished", offset)
	case !g.moveToDeadLetters(e):
		return limitError("too_many_dead_letters", "the group has %d dead letters; redrive or discard some first", maxDeadLetters)
	}
	return nil
}

func (g *group) discard(offset uint64) error {
	i, listed := slices.BinarySearch(g.deadLetters, offset)
	if !listed {
		return invalidError("offset %d is not a dead letter", offset)
	}
	g.deadLetters = slices.Delete(g.deadLetters, i, i+1)
	return nil
}

func (g *group) redrive(offset uint64) error {
	if len(g.open) >= maxOpen {
		return limitError("too_many_unacknowledged", "the group has %d unacknowledged records; consume some first", maxOpen)
	}
	if err := g.discard(offset); err != nil {
		return err
	}
	// After a backward seek, the record may be open already, or at or above g.next and so due for delivery anyway.
	if i, open := g.search(offset); !open && offset < g.next {
		g.open = slices.Insert(g.open, i, entry{offset, delivery{redriven: true}})
	}
	return nil
}
