package cache

import (
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// expireBatch is the maximum number of keys that one command expires. It must be the same on all replicas.
const expireBatch = 1024

var machine = shardstate.Register(shardstate.MachineCache, apply).WithGrowth(growth)

func apply(tx *shardstate.Tx, data []byte) (any, error) {
	c, err := parseCommand(data)
	if err != nil {
		return nil, err
	}
	now, before := uint64(max(tx.TimeMicros()/1000, 1)), tx.Size()
	var result Result
	switch c.op {
	case Add, AddWithTTL:
		result, err = addToCounter(tx, &c, now)
	case SetCounterTTL: // exempt from the size limit, so that the counters of a full cache can be made to expire
		return setCounterTTL(tx, &c, now), nil
	case DeleteCounter:
		result = deleteCounter(tx, string(c.change.Key), now)
	case opExpireCounters:
		removeExpired(tx, shardstate.TableCounterExpiry, now, func(tx *shardstate.Tx, name string) { tx.Delete(shardstate.TableCounters, name) })
	case opExpire:
		removeExpired(tx, shardstate.TableCacheExpiry, now, remove)
	case Put:
		result = put(tx, string(c.change.Key), &c, now)
	default:
		result = writeIf(tx, &c, now)
	}
	if tx.Size() > max(before, c.maxBytes) {
		return nil, rejectionError(wire.CodeLimitExceeded, wire.ReasonCacheFull,
			"the write would exceed the cache's size limit of %d bytes per shard; delete keys or raise the limit", c.maxBytes)
	}
	return result, err
}

// writeIf executes the operations that depend on the key's current value.
func writeIf(tx *shardstate.Tx, c *command, now uint64) Result {
	key := string(c.change.Key)
	stored, exists := tx.Get(shardstate.TableCache, key)
	old := eventOf(key, stored)
	live := exists && !expired(old.ExpiresAtMillis, now)
	switch versioned := c.op == PutIfVersion || c.op == DeleteIfVersion; {
	case live && (c.op == PutIfAbsent || versioned && old.Offset != c.operand):
		return Result{Version: new(old.Offset)}
	case !live && (versioned || c.op == Delete):
		return Result{}
	case c.op == Delete || c.op == DeleteIfVersion:
		unindex(tx, key, stored)
		remove(tx, key)
		return Result{Applied: true, Removed: old.Value}
	}
	return put(tx, key, c, now)
}

func put(tx *shardstate.Tx, key string, c *command, now uint64) Result {
	if deadline := c.deadline(now); deadline != 0 {
		c.change.ExpiresAtMillis = deadline
		c.record = wire.AppendCacheChange(make([]byte, 0, len(c.record)), c.change)
	}
	version := tx.Append(c.record)
	// The table stores the end of the record, which is the 8-byte expiry followed by the value.
	unindex(tx, key, tx.Put(shardstate.TableCache, key, c.record[len(c.record)-len(c.change.Value)-8:], version))
	if deadline := c.change.ExpiresAtMillis; deadline != 0 {
		tx.Put(shardstate.TableCacheExpiry, expiryKey(deadline, key), nil, 0)
	}
	return Result{Applied: true, Version: &version}
}

// unindex removes the deadline of a key's previous value from the expiry index.
func unindex(tx *shardstate.Tx, key string, previous shardstate.Entry) {
	if deadline, _ := cutUint64(previous.Value); deadline != 0 {
		tx.Delete(shardstate.TableCacheExpiry, expiryKey(deadline, key))
	}
}

func remove(tx *shardstate.Tx, key string) {
	if tx.Delete(shardstate.TableCache, key) {
		tx.Append(wire.AppendCacheChange(nil, wire.CacheChange{Deleted: true, Key: []byte(key)}))
	}
}

// removeExpired deletes the due entries of an expiry index, and calls drop with the key of each.
func removeExpired(tx *shardstate.Tx, index shardstate.Table, now uint64, drop func(*shardstate.Tx, string)) {
	for range expireBatch {
		indexed, ok := firstExpired(tx.State, index, now)
		if !ok {
			return
		}
		tx.Delete(index, indexed)
		drop(tx, indexed[min(8, len(indexed)):])
	}
}
