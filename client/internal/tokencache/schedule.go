package tokencache

import "time"

// NextRefresh returns when Refresh next calls the source, or zero for never. For a token file that is now.
func (t *Cache) NextRefresh() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.fromFile {
		return t.now()
	}
	return t.renewAt
}
