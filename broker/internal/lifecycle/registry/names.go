package registry

import (
	"cmp"
	"iter"
	"slices"
	"sync"

	"felix.dev/felix/broker/catalog"
)

// namesPerRead is the number of names that Names copies at a time, so that it holds no lock while it yields.
const namesPerRead = 128

// nameIndex has the names of the registry's entries in order. The zero value is ready to use.
type nameIndex struct {
	mu              sync.RWMutex
	streams, caches []catalog.Name
}

func compareNames(a, b catalog.Name) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Stream, b.Stream))
}

func (x *nameIndex) list(caches bool) *[]catalog.Name {
	if caches {
		return &x.caches
	}
	return &x.streams
}

func (x *nameIndex) add(name catalog.Name) {
	x.mu.Lock()
	defer x.mu.Unlock()
	list := x.list(name.IsCache())
	if i, found := slices.BinarySearchFunc(*list, name, compareNames); !found {
		*list = slices.Insert(*list, i, name)
	}
}

func (x *nameIndex) remove(name catalog.Name) {
	x.mu.Lock()
	defer x.mu.Unlock()
	list := x.list(name.IsCache())
	if i, found := slices.BinarySearchFunc(*list, name, compareNames); found {
		*list = slices.Delete(*list, i, i+1)
	}
}

// all returns the names of the streams, followed by those of the caches.
func (x *nameIndex) all() []catalog.Name {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Concat(x.streams, x.caches)
}

// after returns the first namesPerRead names that follow the given one.
func (x *nameIndex) after(caches bool, name catalog.Name) []catalog.Name {
	x.mu.RLock()
	defer x.mu.RUnlock()
	list := *x.list(caches)
	i, found := slices.BinarySearchFunc(list, name, compareNames)
	if found {
		i++
	}
	return slices.Clone(list[i:min(len(list), i+namesPerRead)])
}

// Names yields, in order, the names of the streams or of the caches that follow after.
func (r *Registry) Names(caches bool, after catalog.Name) iter.Seq[catalog.Name] {
	return func(yield func(catalog.Name) bool) {
		for page := r.names.after(caches, after); len(page) > 0; page = r.names.after(caches, page[len(page)-1]) {
			for _, name := range page {
				if !yield(name) {
					return
				}
			}
		}
	}
}
