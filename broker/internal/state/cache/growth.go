package cache

import "felix.dev/felix/internal/format/shardstate"

// growth implements shardstate.GrowthFunc. It assumes that a conditional write succeeds.
func growth(s *shardstate.State, data []byte) int64 {
	c, err := parseCommand(data)
	if err != nil || c.op == Delete || c.op == DeleteIfVersion || c.op == opExpire || c.op == DeleteCounter || c.op == opExpireCounters {
		return 0
	}
	key := c.change.Key
	if c.op.onCounters() {
		return counterGrowth(s, &c)
	}
	need := keyMemory(len(key), 8+len(c.change.Value), c.change.ExpiresAtMillis != 0)
	if s == nil {
		return need
	}
	if old, exists := s.Get(shardstate.TableCache, string(key)); exists {
		deadline, _ := cutUint64(old.Value)
		need -= keyMemory(len(key), len(old.Value), deadline != 0)
	}
	return need
}

func counterGrowth(s *shardstate.State, c *command) int64 {
	name, expires := string(c.change.Key), c.op != Add && c.change.ExpiresAtMillis != 0
	switch old, exists := s.Get(shardstate.TableCounters, name); {
	case !exists:
		return keyMemory(len(name), 8, expires)
	case old.Version == 0 && expires:
		return shardstate.EntryMemory(8+len(name), 0)
	}
	return 0
}

// keyMemory returns the memory of a key, with its entry in the expiry index if it has one.
func keyMemory(keyBytes, storedBytes int, expires bool) int64 {
	n := shardstate.EntryMemory(keyBytes, storedBytes)
	if expires {
		n += shardstate.EntryMemory(8+keyBytes, 0)
	}
	return n
}
