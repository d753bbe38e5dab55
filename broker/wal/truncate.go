package wal

import "felix.dev/felix/internal/base/sleep"

// TruncateFrom durably removes the entries whose index is at least the given index.
func (e *Entries) TruncateFrom(index uint64) error {
	e.writeMu.Lock()
	defer e.writeMu.Unlock()
	if last := e.last.Load(); last == 0 || index > last {
		return nil
	}
	if err := e.commitRemoval(kindTruncateFrom, index); err != nil {
		return err
	}
	e.l.mu.Lock()
	defer e.l.mu.Unlock()
	e.removeFromLocked(index)
	return nil
}

// TruncateTo durably removes the entries whose index is below the given index.
func (e *Entries) TruncateTo(index uint64) error {
	e.writeMu.Lock()
	defer e.writeMu.Unlock()
	if first := e.first.Load(); first == 0 || index <= first {
		return nil
	}
	if err := e.commitRemoval(kindTruncateTo, index); err != nil {
		return err
	}
	e.removeTo(index)
	sleep.Wake(e.l.wakeCleaner)
	return nil
}

// Forget durably removes the store and all its entries.
func (e *Entries) Forget() error {
	e.writeMu.Lock()
	defer e.writeMu.Unlock()
	if err := e.commitRemoval(kindForget, 0); err != nil {
		if e.isForgotten() {
			return nil
		}
		return err
	}
	e.l.mu.Lock()
	e.l.forgetLocked(e)
	e.l.mu.Unlock()
	e.removeTo(e.last.Load() + 1)
	sleep.Wake(e.l.wakeCleaner)
	return nil
}

func (e *Entries) isForgotten() bool {
	e.l.mu.Lock()
	defer e.l.mu.Unlock()
	return e.forgotten
}

// commitRemoval commits a truncate or forget record.
func (e *Entries) commitRemoval(k kind, bound uint64) error {
	b, err := e.l.beginAppend(e, boundRecordLen)
	if err != nil {
		return err
	}
	if k == kindForget {
		b.buf = appendPrefix(b.buf, k, 0, e.id)
	} else {
		b.buf = appendBound(b.buf, k, e.id, bound)
	}
	e.l.endAppend(b, 1, waiter{owner: e, result: e.result})
	return (<-e.result).err
}

// removeFromLocked is the in-memory part of TruncateFrom. The caller holds Log.mu, which guards the file pins.
func (e *Entries) removeFromLocked(index uint64) {
	e.l.lowerPinsLocked(e, index)
	e.mu.Lock()
	defer e.mu.Unlock()
	first, last := e.first.Load(), e.last.Load()
	if last == 0 || index > last {
		return
	}
	e.cache.removeFrom(index, last)
	if index <= first {
		e.refs = nil
		e.first.Store(0)
		e.last.Store(0)
		return
	}
	clear(e.refs[index-first:])
	e.refs = e.refs[:index-first]
	e.last.Store(index - 1)
}

func (e *Entries) removeTo(index uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	first, last := e.first.Load(), e.last.Load()
	if last == 0 || index <= first {
		return
	}
	if index > last {
		e.cache.removeFrom(0, last)
		e.refs = nil
		e.first.Store(0)
		e.last.Store(0)
		return
	}
	e.cache.removeTo(index, last)
	removed := index - first
	clear(e.refs[:removed])
	e.refs = e.refs[removed:] // the removed refs are freed when a later append reallocates the slice
	e.first.Store(index)
}
