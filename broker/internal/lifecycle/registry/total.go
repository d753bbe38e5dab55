package registry

import (
	"maps"
	"sync"

	"felix.dev/felix/broker/catalog"
)

// Summand is a figure, or a struct of figures, that can be summed over streams.
type Summand[V any] interface {
	comparable
	// Plus returns the sum of the receiver and sign times v. sign is 1 or -1.
	Plus(v V, sign int64) V
}

// Count is a Summand with one figure.
type Count int64

// Plus implements Summand.
func (c Count) Plus(v Count, sign int64) Count { return c + v*Count(sign) }

// Total is a sum over all streams. It is safe for concurrent use.
type Total[V Summand[V]] struct {
	measure func(*Stream) V

	mu       sync.Mutex
	cursor   *Cursor
	byStream map[catalog.Name]V // the summands that are not zero
	sum      V
}

// NewTotal returns the sum of measure, which must not block.
func NewTotal[V Summand[V]](r *Registry, measure func(*Stream) V) *Total[V] {
	return &Total[V]{measure: measure, cursor: r.NewCursor(), byStream: map[catalog.Name]V{}}
}

// Sum returns the current total. It measures a changed stream until two calls agree, so a figure may trail the change
// that causes it.
func (t *Total[V]) Sum() V {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, s := range t.cursor.Changed(maps.Keys(t.byStream)) {
		var now, zero V
		if s != nil {
			now = t.measure(s)
		}
		before := t.byStream[name]
		if now == before {
			continue
		}
		t.sum = t.sum.Plus(before, -1).Plus(now, 1)
		t.cursor.Revisit(name)
		if now == zero {
			delete(t.byStream, name)
		} else {
			t.byStream[name] = now
		}
	}
	return t.sum
}
