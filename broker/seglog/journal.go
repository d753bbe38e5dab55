package seglog

import (
	"slices"
)

// Journal is one log's view of a write-ahead log that many logs share. An append becomes durable in the journal before
// its segment is synced. The log releases records once they are synced in the segment, and Open replays the rest.
type Journal interface {
	// Append copies data, the encoded records of the offsets [from, next), and returns before the copy is durable. The
	// journal later calls the done callback once with the result, in append order. The callback must not block. If
	// Append returns false, it has done nothing and the log must sync its segment instead.
	Append(from, next uint64, data []byte, done func(from, next uint64, err error)) bool
	// Replay calls f for each stored append, in append order. It may include appends that were released or
	// never reported as durable.
	Replay(f func(from, next uint64, data []byte) error) error
	// Release allows the journal to drop the records below upTo.
	Release(upTo uint64)
	// Discard drops all stored records, so that their offsets can be reassigned. The change is durable when
	// Discard returns nil.
	Discard() error
}

type offsetRange struct{ from, next uint64 }

// tryJournal offers the journal an append that is already written to the segment, and reports whether the journal
// accepted it. If not, the append becomes durable only when the segment is synced.
func (l *Log) tryJournal(from, next uint64, data []byte) bool {
	if l.cfg.Journal == nil || l.policy.Load().mode != FsyncAlways {
		return false
	}
	// Records from AppendLogged are not in the journal. Until they are synced, a crash could lose them, and recovery
	// would then discard the journaled records that follow.
	if l.synced.Load() < l.loggedEnd.Load() {
		return false
	}
	l.journalInFlight.Add(1)
	if l.cfg.Journal.Append(from, next, data, l.journalDone) {
		return true
	}
	l.journalInFlight.Add(-1)
	return false
}

// onJournalResult receives the result of a journaled append. If the journal failed, onJournalResult schedules a sync of
// the segment, which also contains the records.
func (l *Log) onJournalResult(from, next uint64, err error) {
	if err != nil {
		storeMax(&l.syncTarget, next)
	} else {
		l.mu.Lock()
		l.journaledSpans = append(l.journaledSpans, offsetRange{from, next})
		l.advanceDurableLocked()
		l.mu.Unlock()
	}
	l.journalInFlight.Add(-1)
	l.flusher.wake()
}

// advanceDurableLocked advances durable over the synced records and the journaled records that follow them
// contiguously. An append that bypassed the journal stops the advance until the segment is synced.
func (l *Log) advanceDurableLocked() {
	durable := max(l.durable.Load(), l.synced.Load())
	n := 0
	for n < len(l.journaledSpans) && l.journaledSpans[n].from <= durable {
		durable = max(durable, l.journaledSpans[n].next)
		n++
	}
	l.journaledSpans = slices.Delete(l.journaledSpans, 0, n)
	l.durable.Store(durable)
}

// releaseJournal releases the journal's records below upTo, which must be synced in the segments.
func (l *Log) releaseJournal(upTo uint64) {
	if l.cfg.Journal != nil {
		l.cfg.Journal.Release(upTo)
	}
}
