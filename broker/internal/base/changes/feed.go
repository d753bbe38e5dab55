package changes

import (
	"sync"
	"sync/atomic"
	"time"
)

// Feed passes each change to the queues of several loops. The zero value is ready to use, and a nil Feed ignores changes.
type Feed[K comparable] struct {
	// round counts the calls of Reader.Take. A key that was added in the current round is still in every queue.
	round atomic.Uint64

	mu      sync.Mutex // guards readers, and orders writes of round with additions to their queues
	readers []*Reader[K]
}

// Note reports a change of one subject. A subject that changes often uses a Source instead.
func (f *Feed[K]) Note(key K) {
	if f != nil {
		f.add(key, 0)
	}
}

// add puts a key into every queue, and returns the current round. notedIn is an earlier result for the key, or 0. A queue
// that has not been taken since that round still has the key, or will order a sweep.
func (f *Feed[K]) add(key K, notedIn uint64) (round uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.readers {
		if r.takenIn > notedIn {
			r.Add(key)
		}
	}
	return f.round.Load()
}

// NoteAll reports a change that may affect every subject.
func (f *Feed[K]) NoteAll() {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.readers {
		r.AddAll()
	}
}

// Reader is one loop's queue of a Feed.
type Reader[K comparable] struct {
	Queue[K]

	feed    *Feed[K]
	takenIn uint64 // the round that the last Take began, or 0; guarded by feed.mu
}

// NewReader adds a queue, which exists for as long as the feed.
func (f *Feed[K]) NewReader() *Reader[K] {
	r := &Reader[K]{feed: f}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readers = append(f.readers, r)
	return r
}

// Take is like Queue.Take, and makes every Source report its next change.
func (r *Reader[K]) Take(clock func() time.Time) (keys []K, sweep bool) {
	now := r.read(clock)
	r.feed.mu.Lock()
	r.takenIn = r.feed.round.Add(1)
	pending, sweep := r.detach()
	r.feed.mu.Unlock()
	return r.collect(pending, now), sweep
}

// Source reports the changes of one subject. A nil Source ignores them.
type Source[K comparable] struct {
	feed    *Feed[K]
	key     K
	notedIn atomic.Uint64 // the feed's round at the last report
}

// NewSource returns a source for the key, or nil if f is nil.
func (f *Feed[K]) NewSource(key K) *Source[K] {
	if f == nil {
		return nil
	}
	return &Source[K]{feed: f, key: key}
}

// Note reports a change. It costs two atomic loads unless a loop has taken keys since the last report, so it can be
// called for each commit or delivery. In round 0 it reports nothing, because every queue begins with a sweep.
func (s *Source[K]) Note() {
	if s == nil {
		return
	}
	if notedIn := s.notedIn.Load(); notedIn != s.feed.round.Load() {
		s.notedIn.Store(s.feed.add(s.key, notedIn))
	}
}
