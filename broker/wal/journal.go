package wal

import (
	"fmt"
	"time"
)

// Journal stores the records of one log until that log has synced them in its own files. One goroutine at a
// time may append. Other methods are safe for concurrent use.
type Journal struct {
	stream

	// Guarded by Log.mu.
	released uint64
	top      uint64    // highest end offset appended since the last Discard
	found    []foundAt // unreleased records found by Open; nil once modified is set
	live     bool      // the journal has changed since Open, so Replay must rescan the files
}

// journalRef is the location of a journal record.
type foundAt struct {
	file *file
	next uint64
	pos  uint32
	size uint32
}

func (j *Journal) pins(upTo uint64) bool { return !j.forgotten && upTo > j.released }

// Append copies data, the bytes of the offsets [from, next), and returns before it is durable. It blocks only
// while the pending batch is full. The committer later calls done once with from, next and the result, in this
// journal's append order; done must not block.
//
// If Append returns false, it has done nothing and the caller must sync its own file. That happens when no
// other key has appended recently (see Config.Alone) or the log cannot accept the data.
func (j *Journal) Append(from, next uint64, data []byte, done func(from, next uint64, err error)) bool {
	l := j.l
	if next <= from || !l.shared(&j.stream) {
		return false
	}
	b, err := l.begin(j, journalHeaderLen+len(data))
	if err != nil {
		return false
	}
	b.buf = appendJournal(b.buf, j.id, from, next, data)
	j.top = max(j.top, next)
	j.live, j.found = true, nil
	l.appends.Add(1)
	l.appended.Add(int64(len(data)))
	l.end(b, 1, waiter{owner: j, from: from, upTo: next, done: done})
	return true
}

// trackSharing records an append by s and reports whether different keys have appended within Config.Alone.
func (l *Log) shared(s *stream) bool {
	now := int64(time.Since(l.start)) + 1
	if last := l.lastUser.Load(); last != s {
		if l.lastUser.Swap(s) != nil {
			l.lastSwitch.Store(now)
		}
	}
	if l.cfg.Alone < 0 {
		return true
	}
	at := l.lastSwitch.Load()
	return at != 0 && now-at < int64(l.cfg.Alone)
}

// Release allows the log to drop the records below upTo, which must be durable elsewhere. It does not block.
func (j *Journal) Release(upTo uint64) {
	l := j.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if upTo <= j.released || j.forgotten {
		return
	}
	held := j.top > j.released
	j.released = upTo
	if !held {
		return
	}
	j.live, j.found = true, nil
	l.noteLocked(&j.stream, kindRelease, upTo)
	if len(l.files) > 1 {
		wake(l.work)
	}
}

// Discard drops all of the journal's records, so that their offsets can be reassigned. The change is durable
// when Discard returns nil. No append may be in progress.
func (j *Journal) Discard() error {
	l := j.l
	b, err := l.begin(j, prefixLen)
	if err != nil {
		return err
	}
	result := make(chan outcome, 1)
	b.buf = appendPrefix(b.buf, kindDiscard, 0, j.id)
	l.end(b, 1, waiter{owner: j, result: result})
	if o := <-result; o.err != nil {
		return o.err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	j.discardLocked()
	j.live = true
	wake(l.work)
	return nil
}

func (j *Journal) discardLocked() {
	j.top, j.released, j.found = 0, 0, nil
	for _, f := range j.l.files {
		delete(f.pins, j)
	}
}

// Forget releases all records and removes the journal. It does not wait for a commit, so the key may reappear
// after a crash.
func (j *Journal) Forget() {
	l := j.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.forgotten {
		return
	}
	if j.top > j.released {
		l.noteLocked(&j.stream, kindForget, 0)
	}
	l.forgetLocked(j)
	j.found = nil
	wake(l.work)
}

// Replay calls f for each durable, unreleased append, in append order, and stops at the first error. The
// journal must not be used meanwhile.
func (j *Journal) Replay(f func(from, next uint64, data []byte) error) error {
	l := j.l
	l.mu.Lock()
	live, released := j.live, j.released
	var found []foundAt
	for _, at := range j.found {
		if j.pins(at.file.pins[j]) { // an unpinned file can be dropped at any time
			found = append(found, at)
		}
	}
	l.mu.Unlock()
	if live {
		var err error
		if found, err = l.findAgain(j); err != nil {
			return err
		}
	}
	var buf []byte
	for _, at := range found {
		if cap(buf) < int(at.size) {
			buf = make([]byte, at.size)
		}
		b := buf[:at.size]
		if n, err := at.file.f.ReadAt(b, int64(at.pos)); n < len(b) {
			return l.wrap("read "+at.file.path, err)
		}
		var r record
		if err := parseRecord(b, &r); err != nil || r.kind != kindJournal {
			return &CorruptionError{File: at.file.path, Pos: int64(at.pos), Reason: fmt.Sprintf("invalid journal record: %v", err)}
		}
		if r.b <= released {
			continue
		}
		if err := f(r.a, r.b, r.data); err != nil {
			return err
		}
	}
	return nil
}
