package cache

import (
	"encoding/binary"
	"math"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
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
	case Add:
		result, err = addToCounter(tx, string(c.change.Key), int64(c.operand))
	case opExpire:
		removeExpired(tx, now)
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
	if ttl := c.change.ExpiresAtMillis; ttl != 0 {
		c.change.ExpiresAtMillis = now + min(ttl-1, math.MaxInt64-now)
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

func removeExpired(tx *shardstate.Tx, now uint64) {
	for range expireBatch {
		indexed, ok := firstExpired(tx.State, now)
		if !ok {
			return
		}
		tx.Delete(shardstate.TableCacheExpiry, indexed)
		remove(tx, indexed[min(8, len(indexed)):])
	}
}

func addToCounter(tx *shardstate.Tx, key string, delta int64) (Result, error) {
	old, _ := Counter(tx.State, key)
	sum := old + delta
	if (sum < old) != (delta < 0) {
		return Result{}, rejectionError(wire.CodeInvalidRequest, wire.ReasonCounterOverflow, "adding %d would overflow the 64-bit counter", delta)
	}
	tx.Put(shardstate.TableCounters, key, binary.BigEndian.AppendUint64(nil, uint64(sum)), 0)
	return Result{Applied: true, Sum: sum}, nil
}
