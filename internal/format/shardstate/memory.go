package shardstate

import (
	"slices"
	"sync"
)

const (
	// entryMemory is the heap that an entry needs beyond its key and value: a hashedEntry, and a share of a B-tree node
	// that is half full, as it is after keys are inserted in order.
	entryMemory = 48 + 72
	// nodeMemory is the heap of a B-tree leaf, which a batch copies before it changes one of the leaf's entries.
	nodeMemory = 448

	// The Go allocator rounds a small object up to a size class, and a larger one to whole pages.
	maxSmallObject = 32 << 10
	heapPageBytes  = 8 << 10
	sizeClassStep  = 16
)

// sizeClasses maps a size, divided by sizeClassStep and rounded up, to the size that the allocator uses.
var sizeClasses = sync.OnceValue(func() []uint16 {
	classes, class := make([]uint16, maxSmallObject/sizeClassStep+1), 0
	for i := range classes {
		if size := i * sizeClassStep; size > class {
			class = cap(slices.Grow([]byte(nil), size))
		}
		classes[i] = uint16(class)
	}
	return classes
})

func allocated(size int) int64 {
	if size > maxSmallObject {
		return int64((size + heapPageBytes - 1) / heapPageBytes * heapPageBytes)
	}
	return int64(sizeClasses()[(size+sizeClassStep-1)/sizeClassStep])
}

// EntryMemory returns the heap that an entry uses, given the sizes of its key and value.
func EntryMemory(keyBytes, valueBytes int) int64 {
	return entryMemory + allocated(keyBytes) + allocated(valueBytes)
}

// Memory returns the heap that the state uses. Unlike Size, it is not part of the stored format and can differ between
// releases, so a Machine must not use it.
func (s *State) Memory() int64 {
	if s == nil {
		return 0
	}
	return s.memory
}

// TableMemory returns a table's part of Memory.
func (s *State) TableMemory(t Table) int64 { return s.table(t).memory }

// KeyMemory returns the heap that a key's entry uses, or 0 if the key does not exist.
func (s *State) KeyMemory(t Table, key string) int64 {
	if e, ok := s.Get(t, key); ok {
		return EntryMemory(len(key), len(e.Value))
	}
	return 0
}

// Retired returns the total heap that changes have removed from the state and its ancestors. The difference between two
// states estimates the memory that only the older state references.
func (s *State) Retired() int64 {
	if s == nil {
		return 0
	}
	return s.retired
}

// A Pinner accounts for earlier states that are kept in memory.
type Pinner interface {
	// PinState reports that the caller retains s until it calls unpin, which it may call repeatedly.
	PinState(s *State) (unpin func())
}

// A Reserver is told how much memory a state that is being loaded needs so far. An error ends the load. A nil Reserver
// permits any size.
type Reserver func(total int64) error

// Reserve calls r, unless it is nil.
func (r Reserver) Reserve(total int64) error {
	if r == nil {
		return nil
	}
	return r(total)
}

// A GrowthFunc estimates by how many bytes a command would increase s.Memory. For a nil state it returns an upper bound
// for every state. It returns 0 for a command that must run even if memory is exhausted.
type GrowthFunc func(s *State, data []byte) int64

var growthFuncs [256]GrowthFunc

// WithGrowth installs a machine's GrowthFunc and returns id. Call it in a package-level var declaration.
func (id MachineID) WithGrowth(f GrowthFunc) MachineID {
	growthFuncs[id] = f
	return id
}

// Growth applies the GrowthFunc of the command's machine. It returns 0 if the machine has none.
func (c Command) Growth(s *State) int64 {
	if f := growthFuncs[c.Machine]; f != nil {
		return max(f(s, c.Data), 0)
	}
	return 0
}

// ChangesGrowth returns by how many bytes the changes would increase s.Memory, as a GrowthFunc does.
func (s *State) ChangesGrowth(changes []Change) (growth int64) {
	type tableKey struct {
		table Table
		key   string
	}
	var seen map[tableKey]bool
	if s != nil {
		seen = make(map[tableKey]bool, len(changes))
	}
	for _, c := range slices.Backward(changes) { // a key's last change determines its size
		if s != nil {
			if seen[tableKey{c.Table, c.Key}] {
				continue
			}
			seen[tableKey{c.Table, c.Key}] = true
			growth -= s.KeyMemory(c.Table, c.Key)
		}
		if !c.Deleted {
			growth += EntryMemory(len(c.Key), len(c.Value))
		}
	}
	return growth
}
