package httpapi

import "felix.dev/felix/internal/transport/prefetch"

// AddToPrefetch adds the memory that TryWriteAll uses.
func (s *shardWriter) AddToPrefetch(l *prefetch.List) {
	w := s.out
	l.AddObject(s)
	l.Add(w, w.ctx, w.writeLock, w.sink)
	if w.tryLock() { // the lock guards the cursor, and a hint is not worth a wait
		l.Add(&w.cursor[s.index])
		w.unlock()
	}
}

// AddToPrefetch adds the memory that write uses.
func (c *socketCall) AddToPrefetch(l *prefetch.List) {
	l.AddObject(c)
	l.Add(c.out)
}

// AddToPrefetch adds the memory that write uses.
func (s *connSink) AddToPrefetch(l *prefetch.List) {
	l.AddObject(s)
	s.raw.PrefetchPush(l, s.conn)
}
