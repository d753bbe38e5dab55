package ttlcache

import (
	"testing"
	"time"
)

func TestEvictsAndExpires(t *testing.T) {
	now, until := time.Unix(1, 0), time.Unix(2, 0)
	for size := range 3 {
		c := New[int, int](size)
		for i := range 5 {
			c.Put(i, i, until)
		}
		if _, ok := c.Get(4, now); ok != (size > 0) || c.Len() != size {
			t.Errorf("size %d: found %v, length %d", size, ok, c.Len())
		}
		if _, ok := c.Get(4, until); ok || c.Len() != max(size-1, 0) {
			t.Errorf("size %d after expiry: found %v, length %d", size, ok, c.Len())
		}
	}
}
