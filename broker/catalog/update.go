package catalog

// Change is what Update may change; nil leaves a setting as it is. Name,
// durability and routing never change.
type Change struct {
	Shards    *uint32    `json:"shards,omitempty"` // may only grow
	Retention *Retention `json:"retention,omitempty"`
	Queue     *Queue     `json:"queue,omitempty"`
	TailBytes *int64     `json:"tail_bytes,omitempty"`
	Fsync     *Fsync     `json:"fsync,omitempty"`
	Owner     *Owner     `json:"owner,omitempty"` // of the entry; the zero Owner: nobody
	// If it is not that stream, it is left as it is (ErrConflict), unless it is the
	// Owner's already that it is to get.
	If Condition `json:"if,omitzero"`
	// FinishRestore clears Restore.Pending. It requires command version 5.
	FinishRestore bool `json:"finish_restore,omitempty"`
	// Compression and Cache require command version 6.
	Compression *Compression `json:"compression,omitempty"`
	Cache       *CacheLimits `json:"cache,omitempty"`
}

// gives says that a stream is the owner's already that it is to get: a change that is
// asked for again, because its outcome was not known, is none that conflicts.
func (ch Change) gives(e *Entry) bool {
	return ch.Owner != nil && *ch.Owner == e.Owner && (ch.If.Incarnation == "" || ch.If.Incarnation == e.Incarnation)
}

// apply returns the settings with the change made.
func (ch Change) apply(s StreamSpec) StreamSpec {
	if ch.Shards != nil {
		s.Shards = *ch.Shards
	}
	if ch.Retention != nil {
		s.Retention = *ch.Retention
	}
	if ch.Queue != nil {
		s.Queue = *ch.Queue
	}
	if ch.TailBytes != nil {
		s.TailBytes = *ch.TailBytes
	}
	if ch.Fsync != nil {
		s.Fsync = *ch.Fsync
	}
	if ch.Compression != nil {
		s.Compression = *ch.Compression
	}
	if ch.Cache != nil {
		s.Cache = ch.Cache.normalized()
	}
	return s
}

// Update changes a stream's settings, or its owner. A change to what is there already
// writes nothing.
func (c *Catalog) Update(n Name, ch Change) (Entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.current.Load().Lookup(n)
	r, err := c.change(UpdateStream{Name: n, Change: ch})
	if err != nil {
		return Entry{}, err
	}
	e := r.Entry
	if r.Changed && e.Reserved != nil {
		asked := c.reservationsOf(old)
		asked.byShard = append(asked.byShard, e.FirstOffsets[len(asked.byShard):]...)
	}
	return *e, nil
}
