package wal

import (
	"fmt"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// Journal stores the records of another log until that log has synced them in its own files. One goroutine at a time
// may append. Other methods are safe for concurrent use.
type Journal struct {
	ownerBase

	// Guarded by Log.mu.
	released  uint64
	highest   uint64       // highest end offset appended since the last Discard
	recovered []journalRef // unreleased records found by Open; nil once modified is set
	modified  bool         // whether the journal has changed since Open, so that Replay must rescan the files
}

type journalRef struct {
	file *file
	next uint64
	pos  uint32
	size uint32
}

// pins reports whether the journal has unreleased records below the offset upTo.
func (j *Journal) pins(upTo uint64) bool { return !j.forgotten && upTo > j.released }

// Append copies data, which encodes the offsets [from, next), and returns before the copy is durable. It blocks only
// while the pending batch is full. The committer later calls the done callback once, with the same offsets and the
// result. Callbacks run in this journal's append order and must not block.
//
// If Append returns false, it has done nothing and the caller must sync its own file. That happens when no
// other key has appended recently (see Config.Alone) or the log cannot accept the data.
func (j *Journal) Append(from, next uint64, data []byte, done func(from, next uint64, err error)) bool {
	l := j.l
	if next <= from || !l.trackSharing(&j.ownerBase) {
		return false
	}
	b, err := l.beginAppend(j, journalHeaderLen+len(data))
	if err != nil {
		return false
	}
	b.buf = appendJournal(b.buf, j.id, from, next, data)
	j.highest = max(j.highest, next)
	j.modified, j.recovered = true, nil
	l.appends.Add(1)
	l.appendedBytes.Add(int64(len(data)))
	l.endAppend(b, 1, waiter{owner: j, from: from, upTo: next, done: done})
	return true
}

// trackSharing records an append by s and reports whether different keys have appended within Config.Alone.
func (l *Log) trackSharing(s *ownerBase) bool {
	now := int64(time.Since(l.start)) + 1
	if last := l.lastAppender.Load(); last != s {
		if l.lastAppender.Swap(s) != nil {
			l.lastAppenderChange.Store(now)
		}
	}
	if l.cfg.Alone < 0 {
		return true
	}
	at := l.lastAppenderChange.Load()
	return at != 0 && now-at < int64(l.cfg.Alone)
}

// Release allows the log to drop the records below the offset upTo, which must be durable elsewhere. It does not wait
// for a commit.
func (j *Journal) Release(upTo uint64) {
	l := j.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if upTo <= j.released || j.forgotten {
		return
	}
	hadRecords := j.highest > j.released
	j.released = upTo
	if !hadRecords {
		return
	}
	j.modified, j.recovered = true, nil
	l.appendLazyLocked(&j.ownerBase, kindRelease, upTo)
	if len(l.files) > 1 {
		sleep.Wake(l.wakeCleaner)
	}
}

// Discard drops all of the journal's records, so that their offsets can be reassigned. The change is durable
// when Discard returns nil. No append may be in progress.
func (j *Journal) Discard() error {
	l := j.l
	b, err := l.beginAppend(j, prefixLen)
	if err != nil {
		return err
	}
	result := make(chan commitResult, 1)
	b.buf = appendPrefix(b.buf, kindDiscard, 0, j.id)
	l.endAppend(b, 1, waiter{owner: j, result: result})
	if o := <-result; o.err != nil {
		return o.err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	j.discardLocked()
	j.modified = true
	sleep.Wake(l.wakeCleaner)
	return nil
}

func (j *Journal) discardLocked() {
	j.highest, j.released, j.recovered = 0, 0, nil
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
	if j.highest > j.released {
		l.appendLazyLocked(&j.ownerBase, kindForget, 0)
	}
	l.forgetLocked(j)
	j.recovered = nil
	sleep.Wake(l.wakeCleaner)
}

// Replay calls f for each durable, unreleased append, in append order, and stops at the first error. The
// journal must not be used meanwhile.
func (j *Journal) Replay(f func(from, next uint64, data []byte) error) error {
	l := j.l
	l.mu.Lock()
	modified, released := j.modified, j.released
	var found []journalRef
	for _, at := range j.recovered {
		if j.pins(at.file.pins[j]) { // skip unpinned files, which the cleaner can drop at any time
			found = append(found, at)
		}
	}
	l.mu.Unlock()
	if modified {
		var err error
		if found, err = l.rescanJournal(j); err != nil {
			return err
		}
	}
	var buf []byte
	for _, at := range found {
		if cap(buf) < int(at.size) {
			buf = make([]byte, at.size)
		}
		b := buf[:at.size]
		if n, err := at.file.reader.ReadAt(b, int64(at.pos)); n < len(b) {
			return l.wrapError("read "+at.file.path, err)
		}
		var r record
		if err := parseRecord(b, &r); err != nil || r.kind != kindJournal {
			return &CorruptionError{File: at.file.path, Pos: int64(at.pos), Reason: fmt.Sprintf("invalid journal record: %v", err)}
		}
		if r.second <= released {
			continue
		}
		if err := f(r.first, r.second, r.data); err != nil {
			return err
		}
	}
	return nil
}
