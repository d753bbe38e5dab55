package kubeauth

import (
	"container/list"
	"time"
)

// lruCache stores the most recently used results until they expire. It is not safe for
// concurrent use.
type lruCache[K comparable, V any] struct {
	max   int
	byKey map[K]*list.Element // of *kept[K, V]
	order *list.List          // the one used last in front
}

type lruEntry[K comparable, V any] struct {
	key   K
	value V
	until time.Time
}

func newLRUCache[K comparable, V any](limit int) *lruCache[K, V] {
	return &lruCache[K, V]{max: limit, byKey: make(map[K]*list.Element), order: list.New()}
}

// get returns an answer whose time is not over; one whose time is over is forgotten.
func (m *lruCache[K, V]) get(key K, now time.Time) (*lruEntry[K, V], bool) {
	e, ok := m.byKey[key]
	if !ok {
		return nil, false
	}
	k, _ := e.Value.(*lruEntry[K, V])
	if !now.Before(k.until) {
		m.remove(key)
		return nil, false
	}
	m.order.MoveToFront(e)
	return k, true
}

func (m *lruCache[K, V]) put(k *lruEntry[K, V]) {
	m.remove(k.key)
	m.byKey[k.key] = m.order.PushFront(k)
	for m.order.Len() > m.max {
		last, _ := m.order.Back().Value.(*lruEntry[K, V])
		m.remove(last.key)
	}
}

func (m *lruCache[K, V]) remove(key K) {
	if e, ok := m.byKey[key]; ok {
		m.order.Remove(e)
		delete(m.byKey, key)
	}
}

func (m *lruCache[K, V]) len() int { return m.order.Len() }
