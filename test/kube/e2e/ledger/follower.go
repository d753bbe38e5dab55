package ledger

import (
	"encoding/binary"
	"sync"
)

// Follower checks the deliveries to one subscriber when another process publishes the records. It assumes only that
// each publisher numbers its records consecutively. It is safe for concurrent use.
type Follower struct {
	run uint64

	mu sync.Mutex
	// mu guards the following fields.
	first, next []uint64 // first received and next expected record number, by publisher; next is 0 until a record arrives
	counts      Followed
}

// Followed contains a Follower's counters.
type Followed struct {
	// Received counts all records, Repeated the duplicated or reordered ones, and Missing those absent from a
	// publisher's sequence. Gaps counts the offsets that the broker reported as missed.
	Received, Repeated, Missing, Gaps uint64
	// Before counts the records that precede the first one received, summed over the publishers.
	Before uint64
	// Position counts the records up to and including the last one received, summed over the publishers.
	Position uint64
}

// Follow returns a Follower for a run with the given number of publishers.
func Follow(run string, publishers int) *Follower {
	return &Follower{run: runHash(run), first: make([]uint64, publishers), next: make([]uint64, publishers)}
}

// Take counts a received record and the gap that the broker reported before it. For other runs, only the gap counts.
func (f *Follower) Take(payload []byte, gap uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counts.Gaps += gap
	if len(payload) < HeaderSize || binary.BigEndian.Uint64(payload) != f.run {
		return
	}
	publisher, number := binary.BigEndian.Uint32(payload[8:]), binary.BigEndian.Uint64(payload[12:])
	if int(publisher) >= len(f.next) {
		return
	}
	f.counts.Received++
	next := f.next[publisher]
	switch {
	case next == 0:
		f.first[publisher] = number
	case number < next:
		f.counts.Repeated++
		return
	default:
		f.counts.Missing += number - next
	}
	f.next[publisher] = number + 1
}

// Followed returns the current counters.
func (f *Follower) Followed() Followed {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := f.counts
	for i := range f.next {
		out.Before += f.first[i]
		out.Position += f.next[i]
	}
	return out
}
