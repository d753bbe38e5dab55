//go:build chaos

package process

import (
	"fmt"
	"slices"
	"sync"

	"felix.dev/felix/internal/testkit/history"
)

// ledger collects all observations of a shard's records. An observation that contradicts an earlier one is a violation.
type ledger struct {
	history.Shard

	mu sync.Mutex
	// mu guards the following fields.
	at       map[uint64]history.ID // the record at each offset
	where    map[history.ID]uint64
	outcomes map[history.ID]history.Outcome
	end      uint64 // after the last acknowledged offset
	acks     int    // number of acknowledgements
}

func newLedger(p history.Shard) *ledger {
	return &ledger{Shard: p, at: map[uint64]history.ID{}, where: map[history.ID]uint64{}, outcomes: map[history.ID]history.Outcome{}}
}

// ack records that a record was acknowledged at an offset.
func (l *ledger) ack(i history.ID, offset uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[i] = history.Acked
	l.acks++
	l.end = max(l.end, offset+1)
	return l.put("acknowledged", i, offset)
}

// settle records the outcome of a record that was not acknowledged.
func (l *ledger) settle(i history.ID, o history.Outcome) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[i] = o
	if at, ok := l.where[i]; ok && o == history.Refused {
		return fmt.Errorf("%s: %s was refused and stands at offset %d", l.Shard, i, at)
	}
	return nil
}

// saw records a delivery.
func (l *ledger) saw(i history.ID, offset uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.outcomes[i] == history.Refused {
		return fmt.Errorf("%s: %s was refused and is read at offset %d", l.Shard, i, offset)
	}
	return l.put("read", i, offset)
}

// put checks that a record and an offset agree with earlier observations. The caller must hold l.mu.
func (l *ledger) put(how string, i history.ID, offset uint64) error {
	if before, ok := l.at[offset]; ok && before != i {
		return fmt.Errorf("%s: offset %d holds %s (%s), and held %s", l.Shard, offset, i, how, before)
	}
	if before, ok := l.where[i]; ok && before != offset {
		return fmt.Errorf("%s: %s is %s at offset %d, and was at %d", l.Shard, i, how, offset, before)
	}
	l.at[offset], l.where[i] = i, offset
	return nil
}

// ackedEnd returns the offset after the last acknowledged one.
func (l *ledger) ackedEnd() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// acknowledged returns the number of acknowledgements so far.
func (l *ledger) acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acks
}

// inOrder checks that each source's records are stored in order. The sources in complete had every record acknowledged,
// so they must also have no gaps.
func (l *ledger) inOrder(complete map[uint32]uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	offsets := make([]uint64, 0, len(l.at))
	for o := range l.at {
		offsets = append(offsets, o)
	}
	slices.Sort(offsets)
	last, count := map[uint32]uint64{}, map[uint32]uint64{}
	for _, o := range offsets {
		i := l.at[o]
		if i.Number <= last[i.Source] {
			return fmt.Errorf("%s: %s stands at offset %d, behind number %d", l.Shard, i, o, last[i.Source])
		}
		last[i.Source] = i.Number
		count[i.Source]++
	}
	for source, n := range complete {
		if count[source] != n {
			return fmt.Errorf("%s: source %d has %d records there, %d were acknowledged", l.Shard, source, count[source], n)
		}
	}
	return nil
}

// tally counts outcomes.
func (l *ledger) tally() (stored, ackedN, unknownN, refusedN int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.outcomes {
		switch o {
		case history.Acked:
			ackedN++
		case history.Refused:
			refusedN++
		case history.Unknown:
			unknownN++
		}
	}
	return len(l.at), ackedN, unknownN, refusedN
}
