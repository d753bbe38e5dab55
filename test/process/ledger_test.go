//go:build chaos

package process

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
)

// id identifies a record by its source and number. The zero id is invalid.
type id struct {
	source uint32
	number uint64 // from 1
}

func (i id) String() string { return fmt.Sprintf("record %d of source %d", i.number, i.source) }

const recordHead = 12

// pattern is longer than any record.
var pattern = func() []byte {
	b := make([]byte, 64<<10)
	for i := range b {
		b[i] = byte(i) ^ byte(i>>8)
	}
	return b
}()

// payload returns the record's payload, of at least recordHead bytes.
func (i id) payload(size int) []byte {
	b := make([]byte, max(size, recordHead))
	binary.BigEndian.PutUint32(b, i.source)
	binary.BigEndian.PutUint64(b[4:], i.number)
	copy(b[recordHead:], pattern[i.number%256:])
	return b
}

// parse returns the id of a payload and verifies every byte.
func parse(b []byte) (id, error) {
	if len(b) < recordHead {
		return id{}, fmt.Errorf("a record of %d bytes is none of ours", len(b))
	}
	i := id{binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:])}
	if rest := b[recordHead:]; i.number == 0 || !bytes.Equal(rest, pattern[i.number%256:][:len(rest)]) {
		return i, fmt.Errorf("%s is damaged", i)
	}
	return i, nil
}

// outcome is the result of a publish, as the publisher saw it.
type outcome uint8

const (
	unknown outcome = iota // no response yet, an ambiguous error, or no acknowledgement requested
	acked
	refused // rejected, and therefore not stored
)

// shardID identifies one shard of a stream.
type shardID struct {
	stream string
	shard  uint32
}

func (p shardID) String() string { return fmt.Sprintf("%s/%d", p.stream, p.shard) }

// ledger collects all observations of a shard's records. An observation that contradicts an earlier one is a violation.
type ledger struct {
	shardID
	// forgets is set for a Memory stream, which loses acknowledged records when the broker is killed.
	forgets bool

	mu sync.Mutex
	// mu guards the following fields.
	at       map[uint64]id // the record at each offset
	where    map[id]uint64
	outcomes map[id]outcome
	end      uint64 // after the last acknowledged offset
	acks     int    // number of acknowledgements
}

func newLedger(p shardID, forgets bool) *ledger {
	return &ledger{shardID: p, forgets: forgets, at: map[uint64]id{}, where: map[id]uint64{}, outcomes: map[id]outcome{}}
}

// ack records that a record was acknowledged at an offset.
func (l *ledger) ack(i id, offset uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[i] = acked
	l.acks++
	l.end = max(l.end, offset+1)
	return l.put("acknowledged", i, offset)
}

// settle records the outcome of a record that was not acknowledged.
func (l *ledger) settle(i id, o outcome) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[i] = o
	if at, ok := l.where[i]; ok && o == refused {
		return fmt.Errorf("%s: %s was refused and stands at offset %d", l.shardID, i, at)
	}
	return nil
}

// saw records a delivery.
func (l *ledger) saw(i id, offset uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.outcomes[i] == refused {
		return fmt.Errorf("%s: %s was refused and is read at offset %d", l.shardID, i, offset)
	}
	return l.put("read", i, offset)
}

// put checks that a record and an offset agree with earlier observations. The caller must hold l.mu.
func (l *ledger) put(how string, i id, offset uint64) error {
	if before, ok := l.at[offset]; ok && before != i {
		return fmt.Errorf("%s: offset %d holds %s (%s), and held %s", l.shardID, offset, i, how, before)
	}
	if before, ok := l.where[i]; ok && before != offset {
		return fmt.Errorf("%s: %s is %s at offset %d, and was at %d", l.shardID, i, how, offset, before)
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
		if i.number <= last[i.source] {
			return fmt.Errorf("%s: %s stands at offset %d, behind number %d", l.shardID, i, o, last[i.source])
		}
		last[i.source] = i.number
		count[i.source]++
	}
	for source, n := range complete {
		if count[source] != n {
			return fmt.Errorf("%s: source %d has %d records there, %d were acknowledged", l.shardID, source, count[source], n)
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
		case acked:
			ackedN++
		case refused:
			refusedN++
		case unknown:
			unknownN++
		}
	}
	return len(l.at), ackedN, unknownN, refusedN
}
