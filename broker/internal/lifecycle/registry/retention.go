package registry

// RetentionWaker returns a function that starts the parked retention checks that are due. The broker calls it periodically,
// from one goroutine.
func (r *Registry) RetentionWaker() func() {
	cursor := r.NewCursor()
	return func() {
		for name, s := range cursor.Changed(nil) {
			if s == nil {
				continue
			}
			for _, k := range s.LocalShards() {
				if at := k.WakeRetention(); !at.IsZero() {
					cursor.RevisitAt(name, at)
				}
			}
		}
	}
}
