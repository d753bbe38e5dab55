package kafkagroups

import "slices"

// maxBacklog is the backlog at which no groups are created. A key has less than 1 KiB, so keys that outlive their groups
// occupy at most 8 MiB.
const maxBacklog = 8192

// backlog is the queue of groups that have changed since they were stored. Each element has a ticket, counted from 1.
// Changes of a group share an element until it is taken, so a busy group cannot crowd out the others.
type backlog struct {
	keys          []groupKey          // the elements after the ticket in stored
	tickets       map[groupKey]uint64 // the last ticket of each key in keys
	stored, taken uint64
}

func newBacklog() *backlog { return &backlog{tickets: make(map[groupKey]uint64)} }

func (b *backlog) add(key groupKey) {
	if b.tickets[key] <= b.taken {
		b.keys = append(b.keys, key)
		b.tickets[key] = b.stored + uint64(len(b.keys))
	}
}

// take returns the next group to store, or false if there is none.
func (b *backlog) take() (groupKey, bool) {
	i := int(b.taken - b.stored)
	if i == len(b.keys) {
		return groupKey{}, false
	}
	b.taken++
	return b.keys[i], true
}

// finish removes the taken elements if they were stored, and otherwise returns them to the queue.
func (b *backlog) finish(stored bool) {
	if !stored {
		b.taken = b.stored
	}
	n := int(b.taken - b.stored)
	for _, key := range b.keys[:n] {
		if b.tickets[key] <= b.taken {
			delete(b.tickets, key)
		}
	}
	b.keys, b.stored = slices.Delete(b.keys, 0, n), b.taken
}
