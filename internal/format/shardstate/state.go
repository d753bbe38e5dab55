package shardstate

import (
	"encoding/binary"
	"fmt"
	"iter"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/btree"
)

// Table identifies a key space. The values are part of the stored format.
type Table uint8

// The tables of a shard's state.
const (
	TableShard       Table = 0 // describes the shard's newest trim and commit
	TableCommits     Table = 1
	TableGroups      Table = 2
	TableGroupAcks   Table = 3
	TableDeadLetters Table = 4
	TableCache       Table = 5
	TableCacheExpiry Table = 6
	TableCounters    Table = 7
	// TableMessageIDs and TableMessageIDAges store offsets of the shard's records as their entries' versions.
	TableMessageIDs    Table = 8
	TableMessageIDAges Table = 9
	TableCounterExpiry Table = 10
	// TableKafkaOffsets maps a Kafka group to its committed offset, which is the entry's version.
	TableKafkaOffsets Table = 11
	// Tables is the number of tables.
	Tables Table = 12
)

// The keys of the entries in TableShard.
const (
	// KeyCommit's entry stores the offset of the newest commit in Version.
	KeyCommit = "commit"
	// KeyTrim's entry describes the newest trim. Version is the first retained offset, and Value contains the trim's
	// headers.
	KeyTrim = "trim"
	// KeyControlRun describes the consecutive control records that end with the newest trim. Its value is their
	// 8-byte first offset, and its version is the offset that follows them.
	KeyControlRun = "control_run"
	// KeySeal describes the newest sealed epoch. Its value is the 4-byte epoch, and its version is the epoch's tail.
	KeySeal = "seal"
	// KeyCompaction stores a Compaction. Its version is Compaction.Before.
	KeyCompaction = "compaction"
	// KeyKept stores a Kept. Its version is Kept.Checked.
	KeyKept = "kept"
	// KeyPurged's version is the offset below which the backup of a restored shard may have lacked tombstones.
	KeyPurged = "purged"
	// KeyRole stores a Role. Its value is one byte, 1 for a standby, and its version is the epoch.
	KeyRole = "role"
	// KeySource's version is Followed.Oldest, and its value is Followed.Purged and Followed.Missed, 8 bytes each.
	KeySource = "source"
	// KeyCopyCleaned's version is Followed.CopyCleaned.
	KeyCopyCleaned = "copy_cleaned"
	// KeyRecoveries's version counts the forced recoveries that appended no gap.
	KeyRecoveries = "recoveries"
	// KeyCopy stores the progress of a copy of the state to a standby.
	KeyCopy = "copy"
	// KeyComplete's version is the end of the log at which a standby's state is complete.
	KeyComplete = "complete"
)

func (t Table) String() string {
	if t >= Tables {
		return fmt.Sprintf("table %d", uint8(t))
	}
	return [Tables]string{
		"shard", "commits", "groups", "group_acks", "dead_letters", "cache", "cache_expiry", "counters", "message_ids", "message_id_ages",
		"counter_expiry", "kafka_offsets",
	}[t]
}

// Size limits. A command that exceeds one fails with ErrLimit. Replicas must agree on the limits, so they are part of
// the stored format.
const (
	MaxKeyBytes   = 32 << 10
	MaxValueBytes = 13 << 20
	// MaxBytes limits State.Size.
	MaxBytes = 2 << 30
	// EntryOverhead is the size of an entry beyond its key and value. State.Memory gives the real cost.
	EntryOverhead = 96
)

// treeDegree is small because each batch copies the nodes that it changes.
const treeDegree = 8

// Entry is the value of a key.
type Entry struct {
	// Value must not be modified. It is not nil.
	Value []byte
	// Version is chosen by the machine, typically the offset of the record that wrote the value.
	Version uint64
}

type hashedEntry struct {
	Entry
	hash uint64
}

type table struct {
	tree   any // see treeOf
	bytes  int64
	memory int64 // see State.TableMemory
}

// treeOf returns a table's entries, or nil before the first write. The field does not name the tree's type, because Go
// compiles a generic type again in every package that can reach it (golang/go#56718).
func treeOf(t table) *btree.Map[string, *hashedEntry] {
	tree, _ := t.tree.(*btree.Map[string, *hashedEntry])
	return tree
}

// State is an immutable set of tables that is safe for concurrent use. Nil is the empty state.
type State struct {
	tables   [Tables]table
	revision uint64
	sum      uint64
	memory   int64 // see Memory
	retired  int64 // see Retired
}

func (s *State) table(t Table) table {
	if s == nil {
		return table{}
	}
	return s.tables[t]
}

// Get returns the entry of a key, and reports whether the key exists.
func (s *State) Get(t Table, key string) (Entry, bool) {
	if tree := treeOf(s.table(t)); tree != nil {
		if e, ok := tree.Get(key); ok {
			return e.Entry, true
		}
	}
	return Entry{}, false
}

// Trimmed returns the offset below which trims or a standby's source have removed the shard's records.
func (s *State) Trimmed() uint64 {
	e, _ := s.Get(TableShard, KeyTrim)
	source, _ := s.Get(TableShard, KeySource)
	return max(e.Version, source.Version)
}

// From yields a table's entries in byte order of their keys, starting at the given key or the next one that exists.
func (s *State) From(t Table, first string) iter.Seq2[string, Entry] {
	return func(yield func(string, Entry) bool) {
		if tree := treeOf(s.table(t)); tree != nil {
			tree.Ascend(first, func(key string, e *hashedEntry) bool { return yield(key, e.Entry) })
		}
	}
}

// Prefix yields the entries whose keys start with prefix, in byte order.
func (s *State) Prefix(t Table, prefix string) iter.Seq2[string, Entry] {
	return func(yield func(string, Entry) bool) {
		for key, e := range s.From(t, prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(key, e) {
				return
			}
		}
	}
}

// Len returns the number of keys in a table.
func (s *State) Len(t Table) int {
	if tree := treeOf(s.table(t)); tree != nil {
		return tree.Len()
	}
	return 0
}

// Bytes returns the size of a table: its keys and values, and EntryOverhead for each entry.
func (s *State) Bytes(t Table) int64 { return s.table(t).bytes }

// Size returns the sum of Bytes over all tables.
func (s *State) Size() (n int64) {
	for t := range Tables {
		n += s.Bytes(t)
	}
	return n
}

// Revision counts the commands that have changed the state.
func (s *State) Revision() uint64 {
	if s == nil {
		return 0
	}
	return s.revision
}

// Sum returns a checksum of the entries that does not depend on the order in which they were written.
func (s *State) Sum() uint64 {
	if s == nil {
		return 0
	}
	return s.sum
}

func hashEntry(t Table, key string, e Entry) uint64 {
	b := [25]byte{byte(t)}
	binary.BigEndian.PutUint64(b[1:], xxhash.Sum64String(key))
	binary.BigEndian.PutUint64(b[9:], xxhash.Sum64(e.Value))
	binary.BigEndian.PutUint64(b[17:], e.Version)
	return xxhash.Sum64(b[:])
}
