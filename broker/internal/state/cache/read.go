package cache

import (
	"encoding/binary"
	"iter"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// A scan page ends once it has pageEntries entries or has reached pageBytes.
const (
	pageEntries = 1024
	pageBytes   = 128 << 10
)

// Get returns a key's value, or false if the key is absent or has expired. now is in Unix milliseconds.
func Get(s *shardstate.State, key string, now uint64) (wire.CacheEvent, bool) {
	stored, ok := s.Get(shardstate.TableCache, key)
	if e := eventOf(key, stored); ok && !expired(e.ExpiresAtMillis, now) {
		return e, true
	}
	return wire.CacheEvent{}, false
}

// Usage returns the number of keys and counters, and the bytes that count toward the cache's size limit.
func Usage(s *shardstate.State) (keys int, bytes int64) {
	return s.Len(shardstate.TableCache) + s.Len(shardstate.TableCounters),
		s.Bytes(shardstate.TableCache) + s.Bytes(shardstate.TableCacheExpiry) + s.Bytes(shardstate.TableCounters) + s.Bytes(shardstate.TableCounterExpiry)
}

// cutUint64 splits off a big-endian uint64. It tolerates short input, because a restore can load arbitrary values.
func cutUint64(b []byte) (n uint64, rest []byte) {
	if len(b) < 8 {
		return 0, b
	}
	return binary.BigEndian.Uint64(b), b[8:]
}

func eventOf(key string, stored shardstate.Entry) wire.CacheEvent {
	deadline, value := cutUint64(stored.Value)
	return wire.CacheEvent{Key: key, Value: value, Offset: stored.Version, ExpiresAtMillis: deadline}
}

func expired(deadline, now uint64) bool { return deadline != 0 && deadline <= now }

func expiryKey(deadline uint64, key string) string {
	return string(binary.BigEndian.AppendUint64(make([]byte, 0, 8), deadline)) + key
}

// firstExpired returns the first key of an expiry index and whether its deadline has passed.
func firstExpired(s *shardstate.State, index shardstate.Table, now uint64) (string, bool) {
	for indexed := range s.From(index, "") {
		return indexed, indexed < expiryKey(now+1, "")
	}
	return "", false
}

// matchingEntries yields the unexpired entries that match f, starting at the given cursor.
func matchingEntries(s *shardstate.State, f wire.CacheFilter, at wire.CacheCursor) iter.Seq[wire.CacheEvent] {
	return func(yield func(wire.CacheEvent) bool) {
		for key, stored := range s.From(shardstate.TableCache, max(at.Key, f.Prefix)) {
			if e := eventOf(key, stored); !f.Matches([]byte(key)) || !expired(e.ExpiresAtMillis, at.AtMillis) && !yield(e) {
				return
			}
		}
	}
}

func readPage(s *shardstate.State, f wire.CacheFilter, at wire.CacheCursor) *wire.CachePage {
	page, size := &wire.CachePage{Offset: at.Offset}, 0
	for e := range matchingEntries(s, f, at) {
		if len(page.Entries) == pageEntries || size >= pageBytes {
			page.Next = &wire.CacheCursor{Offset: at.Offset, AtMillis: at.AtMillis, Key: e.Key}
			break
		}
		page.Entries = append(page.Entries, e)
		size += len(e.Key) + len(e.Value)
	}
	return page
}
