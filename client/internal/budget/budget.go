package budget

// budget bounds what a publisher holds, in bytes and in records. It hands out room in the order of asking, so that a
// large record is not passed by for ever. It is not safe for concurrent use: the publisher's lock guards it.
type Budget struct {
	MaxBytes, MaxRecords int
	bytes, records       int // in use
	waiting              []*Waiter
}

// roomWaiter waits for room for one record.
type Waiter struct {
	bytes   int
	Granted chan struct{} // cap 1, so that granting never blocks
	// done says that it was granted or has given up.
	done bool
}

// fits says whether a record may be taken now. One is always let in, however large it is.
func (b *Budget) fits(bytes int) bool {
	return b.records == 0 || b.records < b.MaxRecords && b.bytes+bytes <= b.MaxBytes
}

// take takes room for a record if nobody waits and there is some.
func (b *Budget) TryAcquire(bytes int) bool {
	if len(b.waiting) > 0 || !b.fits(bytes) {
		return false
	}
	b.bytes += bytes
	b.records++
	return true
}

// wait queues for room.
func (b *Budget) Enqueue(bytes int) *Waiter {
	w := &Waiter{bytes: bytes, Granted: make(chan struct{}, 1)}
	b.waiting = append(b.waiting, w)
	return w
}

// giveUp ends a wait. If the room was granted at the same moment, it is given back.
func (b *Budget) Cancel(w *Waiter) {
	if w.done {
		b.Release(w.bytes, 1)
		return
	}
	w.done = true
	b.grant()
}

// give gives room back.
func (b *Budget) Release(bytes, records int) {
	b.bytes -= bytes
	b.records -= records
	b.grant()
}

// grant lets waiters in, first come first served.
func (b *Budget) grant() {
	n := 0
	for _, w := range b.waiting {
		if !w.done {
			if !b.fits(w.bytes) {
				break
			}
			b.bytes += w.bytes
			b.records++
			w.done = true
			w.Granted <- struct{}{}
		}
		n++
	}
	b.waiting = append(b.waiting[:0], b.waiting[n:]...)
	clear(b.waiting[len(b.waiting):cap(b.waiting)])
}

// HasWaiters reports whether any caller is waiting for capacity.
func (b *Budget) HasWaiters() bool { return len(b.waiting) > 0 }
