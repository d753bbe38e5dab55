package ledger

import (
	"encoding/binary"
	"hash/fnv"
	"sync"
	"time"

	"felix.dev/felix/test/kube/e2e/report"
)

// HeaderSize is the minimum record size. The header contains the run, the publisher and the record's number.
const HeaderSize = 8 + 4 + 8

// Ledger tracks the records of one run, which is one named execution of a load client. It is safe for concurrent use.
type Ledger struct {
	run uint64

	mu sync.Mutex
	// mu guards the following fields.
	publishers []publisherState
	firstAck   time.Time
	pause      report.Pause
	gaps       uint64
	received   uint64
	duplicates uint64
	reordered  uint64
	misplaced  uint64
}

// publisherState tracks one publisher. Its slices are indexed by record number.
type publisherState struct {
	state           []recordFlags
	offset          []uint64 // each record's offset plus 1, or 0 if the offset is unknown
	lastAck         time.Time
	highestReceived int // the highest record number received, or -1
	unknown         uint64
	rejected        uint64
	acked           uint64
}

type recordFlags uint8

const (
	acked recordFlags = 1 << iota
	seen
)

// New returns a Ledger for a run with the given number of publishers.
func New(run string, publishers int) *Ledger {
	l := &Ledger{run: runHash(run), publishers: make([]publisherState, publishers)}
	for i := range l.publishers {
		l.publishers[i].highestReceived = -1
	}
	return l
}

// runHash returns the hash of a run's name, which is the first header field of its records.
func runHash(run string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(run))
	return h.Sum64()
}

// Next allocates the publisher's next record number and writes the header to buf, which must have at least HeaderSize
// bytes.
func (l *Ledger) Next(publisher int, buf []byte) (number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := &l.publishers[publisher]
	number = uint64(len(a.state))
	a.state, a.offset = append(a.state, 0), append(a.offset, 0)
	binary.BigEndian.PutUint64(buf, l.run)
	binary.BigEndian.PutUint32(buf[8:], uint32(publisher))
	binary.BigEndian.PutUint64(buf[12:], number)
	return number
}

// Began records when the publisher started, so that the wait for its first acknowledgement counts as a pause.
func (l *Ledger) Began(publisher int, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.publishers[publisher].lastAck = now
}

// Acked records an acknowledgement.
func (l *Ledger) Acked(publisher int, number, offset uint64, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := &l.publishers[publisher]
	a.acked++
	a.state[number] |= acked
	l.checkOffset(a, number, offset)
	if l.firstAck.IsZero() {
		l.firstAck = now
	}
	if waited := now.Sub(a.lastAck); !a.lastAck.IsZero() && waited > l.pause.Longest {
		l.pause = report.Pause{Longest: waited, Began: a.lastAck, Who: publisher}
	}
	a.lastAck = now
}

// checkOffset stores a record's offset the first time that it is seen, and later compares new offsets with the stored
// value. The caller must hold l.mu.
func (l *Ledger) checkOffset(a *publisherState, number, offset uint64) {
	switch a.offset[number] {
	case 0:
		a.offset[number] = offset + 1
	case offset + 1:
	default:
		l.misplaced++
	}
}

// Failed records a publish that was not acknowledged, either with an unknown outcome or as rejected.
func (l *Ledger) Failed(publisher int, unknown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if unknown {
		l.publishers[publisher].unknown++
	} else {
		l.publishers[publisher].rejected++
	}
}

// Read records a live delivery. It reports whether the record belongs to this run.
func (l *Ledger) Read(payload []byte, offset, gap uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gaps += gap
	a, number, ok := l.lookupRecord(payload)
	if !ok {
		return false
	}
	l.received++
	switch {
	case a.state[number]&seen != 0:
		l.duplicates++
	case int(number) < a.highestReceived:
		l.reordered++
	}
	a.highestReceived = max(a.highestReceived, int(number))
	a.state[number] |= seen
	l.checkOffset(a, number, offset)
	return true
}

// lookupRecord returns the publisher and number of a record. The caller must hold l.mu.
func (l *Ledger) lookupRecord(payload []byte) (a *publisherState, number uint64, ok bool) {
	if len(payload) < HeaderSize || binary.BigEndian.Uint64(payload) != l.run {
		return nil, 0, false
	}
	publisher := binary.BigEndian.Uint32(payload[8:])
	if int(publisher) >= len(l.publishers) {
		return nil, 0, false
	}
	a, number = &l.publishers[publisher], binary.BigEndian.Uint64(payload[12:])
	return a, number, number < uint64(len(a.state))
}

// Complete reports whether every acknowledged record was received.
func (l *Ledger) Complete() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.countLost() == 0
}

func (l *Ledger) countLost() (n uint64) {
	for _, a := range l.publishers {
		for _, s := range a.state {
			if s&(acked|seen) == acked {
				n++
			}
		}
	}
	return n
}

// Fill copies the ledger's counters into r.
func (l *Ledger) Fill(r *report.Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.FirstAck, r.PublishPause = l.firstAck, l.pause
	r.Published, r.Acked, r.Unknown, r.Refused = 0, 0, 0, 0
	for _, a := range l.publishers {
		r.Published += uint64(len(a.state))
		r.Acked += a.acked
		r.Unknown += a.unknown
		r.Refused += a.rejected
	}
	r.Received, r.Repeated, r.Disordered, r.Misplaced, r.Gaps = l.received, l.duplicates, l.reordered, l.misplaced, l.gaps
	r.Lost = l.countLost()
}
