package wal

import "felix.dev/felix/internal/base/sleep"

// Carry rewrites the journal's unreleased records at the end of the write-ahead log, so that they no longer pin old
// files. Use it when the segment log that owns the journal is corrupt or not open, and so cannot release the records.
// The caller must not append to the journal meanwhile.
func (j *Journal) Carry() error {
	l := j.l
	l.mu.Lock()
	end := uint64(0)
	if n := len(l.files); n > 0 {
		end = l.files[n-1].number
	}
	l.mu.Unlock()
	result := make(chan commitResult, 1)
	err := j.Replay(func(from, next uint64, data []byte) error {
		b, err := l.beginAppend(j, journalHeaderLen+len(data))
		if err != nil {
			return err
		}
		b.buf = appendJournal(b.buf, j.id, from, next, data)
		l.endAppend(b, 1, waiter{owner: j, upTo: next, result: result})
		return (<-result).err
	})
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	j.modified, j.recovered = true, nil
	for _, f := range l.files {
		if f.number < end {
			delete(f.pins, j)
		}
	}
	sleep.Wake(l.wakeCleaner)
	return nil
}
