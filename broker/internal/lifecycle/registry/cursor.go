package registry

import (
	"iter"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/changes"
	"felix.dev/felix/broker/stream"
)

// Cursor leads a periodic loop to the streams that have changed or are due. Package changes has the rules for a visit.
// Only one goroutine at a time may call Changed.
type Cursor struct {
	registry *Registry
	queue    *changes.Reader[stream.Name]
}

// NewCursor returns a cursor whose first round has every stream. It exists for as long as the registry.
func (r *Registry) NewCursor() *Cursor {
	return &Cursor{registry: r, queue: r.cfg.Changes.NewReader()}
}

// Changed yields, in name order, the streams that have changed since the last call or are due. The stream is nil if it has
// been deleted. A caller that stops early loses the remaining streams.
//
// known yields the streams about which the caller stores something, so that a sweep can report their deletion. It may be
// nil.
func (c *Cursor) Changed(known iter.Seq[catalog.Name]) iter.Seq2[catalog.Name, *Stream] {
	return func(yield func(catalog.Name, *Stream) bool) {
		for _, name := range c.take(known) {
			c.registry.visits.Add(1)
			if !yield(name, c.registry.Get(name)) {
				return
			}
		}
	}
}

func (c *Cursor) take(known iter.Seq[catalog.Name]) (names []catalog.Name) {
	keys, sweep := c.queue.Take(c.registry.cfg.Now)
	for _, key := range keys {
		names = append(names, catalog.Name(key))
	}
	if sweep {
		names = c.registry.names.all()
		if known != nil {
			names = slices.AppendSeq(names, known)
		}
	}
	slices.SortFunc(names, compareNames)
	return slices.Compact(names)
}

// Revisit adds a stream to the next round.
func (c *Cursor) Revisit(name catalog.Name) { c.queue.Add(stream.Name(name)) }

// RevisitAt adds a stream to the first round after Config.Now has reached at.
func (c *Cursor) RevisitAt(name catalog.Name, at time.Time) { c.queue.AddAt(stream.Name(name), at) }

// Visits returns how many streams the cursors, All and List have yielded, which measures the work of periodic loops and
// requests.
func (r *Registry) Visits() uint64 { return r.visits.Load() }
