package stream

import (
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

// Mirrored is what makes a shard a mirror: its records are kept somewhere else, a
// database or another broker, and have their offsets from there.
type Mirrored struct {
	// Proposer takes publishes to where the records are.
	Proposer Proposer
	// History reads what is not in the ring any more, or never was.
	History History
	// Next is the offset after the newest record that can be read there now.
	Next uint64
	// Paced says that who feeds waits for room first (AwaitRoom), and that publishers so
	// wait where the records are: here they need not.
	Paced bool
}

// History is the place where a mirror's records are.
type History interface {
	// Reader reads on from an offset, below a limit that is never beyond the mirror's
	// mark; it belongs to one goroutine and needs no close.
	Reader(from uint64) Reader
	// Oldest is the first offset that can be read. It answers at once.
	Oldest() uint64
	Close() error
}

// Sparse is a History that can end with skipped offsets.
type Sparse interface {
	History
	// RecordsEnd returns the offset after the newest record. It covers all records below the mirror's committed mark.
	RecordsEnd() uint64
}

// recordsEnd returns mark, less the skipped offsets that a Sparse history ends with.
func (s *Shard) recordsEnd(mark uint64) uint64 {
	history, _ := s.store.history()
	if h, ok := history.(Sparse); ok {
		return min(mark, max(h.RecordsEnd(), h.Oldest()))
	}
	return mark
}

// Held is a Reader that holds something that must be given back, and may wait for
// longer than a disk takes.
type Held interface {
	Reader
	// Bind comes before the first Read: a Read returns when ctx ends, which it does as
	// soon as nobody wants what it reads.
	Bind(ctx context.Context)
	// Release gives up what is held until the next Read. The reader's goroutine calls it,
	// or, once ctx is over, any.
	Release()
}

// Holds says whether a reader at offset needs no history.
func (s *Shard) Holds(offset uint64) bool {
	if offset >= s.Mark() {
		return true
	}
	_, _, _, ok := s.tail.seek(offset)
	return ok && offset >= s.expired.Load()
}

// ErrFedAlready refuses records that are below the mirror's mark: readers have passed it.
var ErrFedAlready = errors.New("stream: a mirror received duplicate records")

var errNotMirror = errors.New("stream: the shard is not a mirror")

// mirrorShard caches the newest records of a shard that is stored in a database or on another broker.
type mirrorShard struct {
	external
	source History
}

func (m *mirrorShard) history() (History, bool)            { return m.source, true }
func (m *mirrorShard) remote() bool                        { return true }
func (m *mirrorShard) logStats() seglog.Stats              { return seglog.Stats{} }
func (m *mirrorShard) confirmLeader(context.Context) error { return notDurable() }

func (m *mirrorShard) oldest() uint64 {
	return max(m.firstReadable.Load(), m.source.Oldest(), m.shard.trimmed())
}

// OpenMirror makes a shard whose records come through Feed. It takes subscriptions at
// once: what lies below m.Next is read from the history.
func OpenMirror(cfg Config, m Mirrored) (*Shard, error) {
	if m.Proposer == nil || m.History == nil {
		return nil, errors.New("stream: a mirror needs a proposer and a history")
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	cfg.First = min(m.History.Oldest(), m.Next)
	s := newShard(cfg)
	w := &mirrorShard{source: m.History}
	w.shard, w.proposer, w.paced, w.next, s.writer, s.store = s, m.Proposer, m.Paced, m.Next, w, w
	w.firstReadable.Store(cfg.First)
	s.mark.Store(m.Next)
	w.staging = staging{end: m.Next, at: s.tail.position()}
	s.tail.timed = true
	s.retainTail(cfg.MaxAge)
	s.Lead()
	return s, nil
}

// Feed makes records readable that are committed where they are kept: batches, the
// first one at base, one directly after the other. Offsets between the mark and base
// are hidden from then on, so that base must only leave out what is never delivered;
// after anything else Jump comes first. One goroutine at a time feeds.
func (s *Shard) Feed(base uint64, at int64, batches []wire.Records) error {
	m, ok := s.store.(*mirrorShard)
	if !ok {
		return errNotMirror
	}
	if base < m.next {
		return fmt.Errorf("%w: %s shard %d expects offset %d, got %d", ErrFedAlready, s.cfg.Name, s.cfg.Shard, m.next, base)
	}
	if m.sealed {
		return closedError(EndDeleted)
	}
	c := newWriteGroup()
	defer c.release()
	publishes := make([]Publish, len(batches))
	for i := range batches {
		publishes[i].Records = batches[i]
		c.publishes = append(c.publishes, &publishes[i])
	}
	m.next = base
	m.stage(c, at, toRing)
	for _, f := range c.frames {
		s.tail.show(f.c, f.upTo, f.entries)
	}
	s.mark.Store(m.next)
	s.watchers.wake()
	return nil
}

// Jump moves the mark to next, where what is fed goes on. Readers get what lies between
// from the history. It is how a mirror takes up again that lost touch with its records.
// The feeding goroutine's.
func (s *Shard) Jump(next uint64) error {
	m, ok := s.store.(*mirrorShard)
	if !ok {
		return errNotMirror
	}
	if next < m.next {
		return fmt.Errorf("%w: %s shard %d is at offset %d and cannot rewind to %d", ErrFedAlready, s.cfg.Name, s.cfg.Shard, m.next, next)
	}
	s.tail.clear()   // before the mark moves: at the ring's end a reader takes what follows for hidden
	s.shapes.clear() // a restored database may hold other records at the same offsets
	m.next = next
	m.staging = staging{end: next, at: s.tail.position()}
	s.mark.Store(next)
	s.watchers.wake()
	return nil
}

// RingBytes returns the memory of the ring and of its encodings in other shapes.
func (s *Shard) RingBytes() int64 { return s.tail.bytes() + s.shapes.bytes.Load() }

// TrimRing has the ring of a mirror hold at most limit bytes for now, or little more:
// what was in it is read from the history.
func (s *Shard) TrimRing(limit int64) {
	if s.RingBytes() > limit && s.shapes.bytes.Load() > limit/shapeShare {
		s.shapes.clear()
	}
	s.tail.trim(limit - s.shapes.bytes.Load())
}
