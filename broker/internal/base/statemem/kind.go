package statemem

import "felix.dev/felix/internal/format/shardstate"

// kind is a use of the memory for shard state.
type kind uint8

const (
	kindShard kind = iota
	kindCache
	kindCommits
	kindGroups
	kindUnfinished
	kindDeadLetters
	kindMessageIDs
	kindKafkaOffsets
	kindSnapshots // earlier states that are pinned, and states that are being loaded
	numKinds
)

// kinds has each kind's name in metrics and JSON, and its noun and remedy in errors.
var kinds = [numKinds]struct{ name, noun, remedy string }{
	kindShard:        {"shard_metadata", "shard metadata", "delete streams"},
	kindCache:        {"cache_keys", "caches", "delete keys or caches"},
	kindCommits:      {"commit_state", "commit state", "delete keys of the commit state"},
	kindGroups:       {"groups", "consumer groups", "delete unused groups"},
	kindUnfinished:   {"unfinished_records", "unfinished records", "acknowledge records or delete stalled groups"},
	kindDeadLetters:  {"dead_letters", "dead letters", "redrive or discard dead letters"},
	kindMessageIDs:   {"message_ids", "message IDs", "wait for message IDs to expire, publish fewer of them"},
	kindKafkaOffsets: {"kafka_offsets", "Kafka offsets", "delete unused Kafka groups"},
	kindSnapshots:    {"snapshots", "snapshots", "wait for scans and backups to finish"},
}

var tableKinds = [shardstate.Tables]kind{
	shardstate.TableShard:         kindShard,
	shardstate.TableCommits:       kindCommits,
	shardstate.TableGroups:        kindGroups,
	shardstate.TableGroupAcks:     kindUnfinished,
	shardstate.TableDeadLetters:   kindDeadLetters,
	shardstate.TableCache:         kindCache,
	shardstate.TableCacheExpiry:   kindCache,
	shardstate.TableCounters:      kindCache,
	shardstate.TableCounterExpiry: kindCache,
	shardstate.TableMessageIDs:    kindMessageIDs,
	shardstate.TableMessageIDAges: kindMessageIDs,
	shardstate.TableKafkaOffsets:  kindKafkaOffsets,
}

// breakdown is memory by kind.
type breakdown [numKinds]int64

func breakdownOf(s *shardstate.State) (b breakdown) {
	for t := range shardstate.Tables {
		b[tableKinds[t]] += s.TableMemory(t)
	}
	return b
}

// named returns the kinds that use memory by name, or nil if there are none.
func (b *breakdown) named() (out map[string]int64) {
	for k, n := range b {
		if n <= 0 {
			continue
		}
		if out == nil {
			out = make(map[string]int64)
		}
		out[kinds[k].name] = n
	}
	return out
}

// Kinds returns the broker's memory for each kind of state that uses any.
func (p *Pool) Kinds() map[string]int64 {
	if p == nil {
		return nil
	}
	var b breakdown
	for k := range b {
		b[k] = p.kinds[k].Load()
	}
	return b.named()
}

// Kinds returns the shard's memory for each kind of state that uses any.
func (a *Account) Kinds() map[string]int64 {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.charged.named()
}
