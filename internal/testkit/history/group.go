package history

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Group records the history of one consumer group. Records are identified by their unique payloads. The zero value is
// ready to use, and all methods are safe for concurrent use.
type Group struct {
	mu        sync.Mutex
	acks      int
	published []string
	records   map[string]*groupRecord
	errs      []error
}

type groupRecord struct {
	attempts map[uint32]bool
	handled  bool
	acked    int // value of Group.acks after this record's first confirmed acknowledgement, or 0 if there was none
}

func (g *Group) record(id string) *groupRecord {
	if g.records == nil {
		g.records = make(map[string]*groupRecord)
	}
	if g.records[id] == nil {
		g.records[id] = &groupRecord{attempts: make(map[uint32]bool)}
	}
	return g.records[id]
}

// Published records an acknowledged publish.
func (g *Group) Published(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.published = append(g.published, id)
}

// Acks returns the number of records whose consumer acknowledgement the broker has confirmed. It serves as a logical
// clock.
func (g *Group) Acks() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.acks
}

// Delivered records a delivery. The sent parameter is the value of Acks at the time of the poll request.
func (g *Group) Delivered(id string, attempt uint32, sent int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.record(id)
	if r.acked != 0 && r.acked <= sent {
		g.errs = append(g.errs, fmt.Errorf("record %s was redelivered after its acknowledgement", id))
	}
	if r.attempts[attempt] {
		g.errs = append(g.errs, fmt.Errorf("attempt %d of record %s was delivered twice", attempt, id))
	}
	r.attempts[attempt] = true
}

// Handled records that a consumer sent an acknowledgement, and whether the broker confirmed it.
func (g *Group) Handled(id string, confirmed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.record(id)
	r.handled = true
	if confirmed && r.acked == 0 {
		g.acks++
		r.acked = g.acks
	}
}

// Check returns an error that lists up to 20 violations, or nil. Call it after the group's lag has reached zero.
func (g *Group) Check() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	errs := slices.Clone(g.errs)
	for _, id := range g.published {
		if !g.record(id).handled {
			errs = append(errs, fmt.Errorf("record %s was lost", id))
		}
	}
	return errors.Join(errs[:min(len(errs), 20)]...)
}
