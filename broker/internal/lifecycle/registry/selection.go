package registry

import "sync"

// Selection is the streams that satisfy a condition. It is safe for concurrent use.
type Selection struct {
	match func(*Stream) bool

	mu     sync.Mutex // held while streams are out of the cursor's queue, so that no caller misses them
	cursor *Cursor
}

// Select returns the selection of the streams for which match returns true. match must not block. It may become true only
// through a change that is reported to Config.Changes, but can become false at any time.
func (r *Registry) Select(match func(*Stream) bool) *Selection {
	return &Selection{match: match, cursor: r.NewCursor()}
}

// Streams returns the selected streams in name order. It visits only the changed streams and the last result.
func (s *Selection) Streams() (selected []*Stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, st := range s.cursor.Changed(nil) {
		if st != nil && s.match(st) {
			selected = append(selected, st)
			s.cursor.Revisit(name)
		}
	}
	return selected
}
