package cache

import (
	"encoding/binary"
	"strings"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// counterOf decodes an entry of TableCounters. The entry's version is the counter's deadline, or 0 if it has none.
func counterOf(name string, stored shardstate.Entry) wire.CounterEntry {
	n, _ := cutUint64(stored.Value)
	return wire.CounterEntry{Key: name, Value: int64(n), ExpiresAtMillis: stored.Version}
}

// Counter returns a counter, or false if it is absent or has expired. now is in Unix milliseconds.
func Counter(s *shardstate.State, name string, now uint64) (wire.CounterEntry, bool) {
	if stored, ok := s.Get(shardstate.TableCounters, name); ok && !expired(stored.Version, now) {
		return counterOf(name, stored), true
	}
	return wire.CounterEntry{Key: name}, false
}

// CounterPage returns one page of the unexpired counters whose names start with prefix and are not below from.
func CounterPage(s *shardstate.State, prefix, from string, now uint64) *wire.CounterPage {
	page, size := new(wire.CounterPage), 0
	for name, stored := range s.From(shardstate.TableCounters, max(prefix, from)) {
		switch {
		case !strings.HasPrefix(name, prefix):
			return page
		case expired(stored.Version, now):
		case len(page.Counters) == pageEntries || size >= pageBytes:
			page.Next = name
			return page
		default:
			page.Counters = append(page.Counters, counterOf(name, stored))
			size += len(name)
		}
	}
	return page
}

// ExpiresCounter reports whether a stored entry belongs to a counter with a TTL. Earlier releases cannot serve such
// entries.
func ExpiresCounter(c shardstate.Change) bool {
	return c.Table == shardstate.TableCounterExpiry || c.Table == shardstate.TableCounters && c.Version != 0
}

func addToCounter(tx *shardstate.Tx, c *command, now uint64) (Result, error) {
	counter, _ := Counter(tx.State, string(c.change.Key), now)
	delta := int64(c.operand)
	sum := counter.Value + delta
	if (sum < counter.Value) != (delta < 0) {
		return Result{}, rejectionError(wire.CodeInvalidRequest, wire.ReasonCounterOverflow, "adding %d would overflow the 64-bit counter", delta)
	}
	if counter.Value = sum; c.op == AddWithTTL && counter.ExpiresAtMillis == 0 {
		counter.ExpiresAtMillis = c.deadline(now)
	}
	return storeCounter(tx, counter), nil
}

func setCounterTTL(tx *shardstate.Tx, c *command, now uint64) Result {
	counter, found := Counter(tx.State, string(c.change.Key), now)
	if !found {
		return Result{}
	}
	counter.ExpiresAtMillis = c.deadline(now)
	return storeCounter(tx, counter)
}

func deleteCounter(tx *shardstate.Tx, name string, now uint64) Result {
	counter, found := Counter(tx.State, name, now)
	stored, _ := tx.Get(shardstate.TableCounters, name)
	tx.Delete(shardstate.TableCounters, name)
	reindexCounter(tx, name, stored.Version, 0)
	return Result{Applied: found, Sum: counter.Value}
}

func storeCounter(tx *shardstate.Tx, c wire.CounterEntry) Result {
	replaced := tx.Put(shardstate.TableCounters, c.Key, binary.BigEndian.AppendUint64(nil, uint64(c.Value)), c.ExpiresAtMillis)
	reindexCounter(tx, c.Key, replaced.Version, c.ExpiresAtMillis)
	return Result{Applied: true, Sum: c.Value, ExpiresAtMillis: c.ExpiresAtMillis}
}

// reindexCounter moves a counter's entry in the expiry index. A deadline of 0 has no entry.
func reindexCounter(tx *shardstate.Tx, name string, from, to uint64) {
	if from != to && from != 0 {
		tx.Delete(shardstate.TableCounterExpiry, expiryKey(from, name))
	}
	if from != to && to != 0 {
		tx.Put(shardstate.TableCounterExpiry, expiryKey(to, name), nil, 0)
	}
}
