package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"felix.dev/felix/internal/codec"
	"felix.dev/felix/internal/shardstate"
)

// A key in TableDeadLetters is a group's name, a zero byte, a tag and an offset. See
// docs/internals/formats/consumer-group.md.
const (
	tagDeadLetter = 'd'
	tagCopy       = 'r'
	subkeyBytes   = 10
)

const reasonRedriven = "its redrive was unfinished in the restored backup"

type deadLetterKey struct {
	group  string
	tag    byte
	offset uint64
}

// deadLetterKeyOf returns the zero key for an entry of another table or of format version 1.
func deadLetterKeyOf(c shardstate.Change) deadLetterKey {
	n := len(c.Key) - subkeyBytes
	if c.Table != shardstate.TableDeadLetters || n < 0 || c.Key[n] != 0 {
		return deadLetterKey{}
	}
	return deadLetterKey{c.Key[:n], c.Key[n+1], binary.BigEndian.Uint64([]byte(c.Key[n+2:]))}
}

func (k deadLetterKey) put(value []byte) shardstate.Change {
	key := binary.BigEndian.AppendUint64(append([]byte(k.group), 0, k.tag), k.offset)
	return shardstate.Change{Table: shardstate.TableDeadLetters, Key: string(key), Entry: shardstate.Entry{Value: value}}
}

// deadLetterMerge selects the record copies in a later backup that the rewound groups cannot read from the log.
type deadLetterMerge struct {
	oldest uint64 // the oldest offset in the restored log
	until  time.Time

	restored map[deadLetterKey]bool   // the earlier backup's entries below oldest
	letters  map[deadLetterKey][]byte // the later backup's dead letters, until their copies follow
	headers  map[string]*groupHeader
	changed  map[string]bool
}

// keepOnlyCopies adds a dead letter to the rewound groups for each record from before the restore time that exists only
// as a copy in the later backup.
func (w *streamRestorer) keepOnlyCopies(ctx context.Context, state *stateWriter, shard *shardBackup) error {
	m := &deadLetterMerge{
		oldest: max(shard.First, state.table.trimOffset()), until: w.until,
		restored: make(map[deadLetterKey]bool), letters: make(map[deadLetterKey][]byte),
		headers: make(map[string]*groupHeader), changed: make(map[string]bool),
	}
	if m.oldest == 0 {
		return nil
	}
	if shard.earlier != nil {
		if err := w.eachStateEntry(ctx, shard.earlier, m.addEarlier); err != nil {
			return err
		}
	}
	err := w.eachStatePage(ctx, shard, func(entries []shardstate.Change) error {
		changes, err := m.addLater(entries)
		if err != nil {
			return err
		}
		return state.add(ctx, changes)
	})
	if err != nil {
		return err
	}
	return state.add(ctx, m.headerChanges())
}

func (m *deadLetterMerge) addEarlier(c shardstate.Change) {
	if c.Table == shardstate.TableGroups {
		m.headers[c.Key] = parseGroupHeader(c.Value)
	} else if k := deadLetterKeyOf(c); k.tag != 0 && k.offset < m.oldest {
		m.restored[k] = true
	}
}

// addLater returns the changes for a page of the later backup. Headers precede dead letters, which precede their copies.
func (m *deadLetterMerge) addLater(entries []shardstate.Change) (changes []shardstate.Change, _ error) {
	for _, c := range entries {
		switch k := deadLetterKeyOf(c); {
		case c.Table == shardstate.TableGroups && m.headers[c.Key] == nil:
			// The earlier backup lacks the group, or has it in format version 1, which cannot store copies.
			m.headers[c.Key] = parseGroupHeader(restartedHeader(c.Value, m.oldest))
		case k.offset >= m.oldest, m.restored[k], m.headers[k.group] == nil:
		case k.tag == tagDeadLetter:
			m.letters[k] = bytes.Clone(c.Value)
		case k.tag == tagCopy:
			micros, keyHash, ok := parseCopy(c.Value)
			if !ok {
				return nil, fmt.Errorf("%w: the dead letter of group %s at offset %d", ErrCorrupt, k.group, k.offset)
			}
			if micros <= m.until.UnixMicro() {
				changes = append(changes, m.keep(k, c.Value, keyHash)...)
			}
		}
	}
	return changes, nil
}

// keep returns the changes that store a copy with its dead letter, and counts them in the group's header.
func (m *deadLetterMerge) keep(k deadLetterKey, record []byte, keyHash uint64) []shardstate.Change {
	h, letterKey := m.headers[k.group], deadLetterKey{k.group, tagDeadLetter, k.offset}
	m.changed[k.group] = true
	h.values[headerCopyBytes] += uint64(len(record))
	if m.restored[letterKey] {
		return []shardstate.Change{k.put(record)}
	}
	h.values[headerDeadLetters]++
	letter, listed := m.letters[letterKey]
	if !listed {
		letter = append(appendUvarints(nil, 0, uint64(m.until.UnixMilli()), keyHash), reasonRedriven...)
	}
	delete(m.letters, letterKey)
	return []shardstate.Change{letterKey.put(letter), k.put(record)}
}

func (m *deadLetterMerge) headerChanges() (changes []shardstate.Change) {
	for _, group := range slices.Sorted(maps.Keys(m.changed)) {
		changes = append(changes,
			shardstate.Change{Table: shardstate.TableGroups, Key: group, Entry: shardstate.Entry{Value: m.headers[group].encode(), Version: 1}},
			shardstate.Change{Table: shardstate.TableDeadLetters, Key: group, Deleted: true}) // the list of format version 1
	}
	return changes
}

// parseCopy returns the time of a record's copy, and the hash by which an ordered group identifies the record's key.
func parseCopy(b []byte) (micros int64, keyHash uint64, ok bool) {
	const keyed, producerTime, nullHeaders = 1, 4, 8
	var head [2]uint64 // the time and the flags
	b, ok = cutUvarints(b, head[:])
	for _, flag := range []uint64{producerTime, nullHeaders} {
		if ok && head[1]&flag != 0 {
			b, ok = cutUvarints(b, make([]uint64, 1))
		}
	}
	_, b, hasPublisher := codec.CutField(b)
	key, _, hasKey := codec.CutField(b)
	if head[1]&keyed != 0 {
		keyHash = max(xxhash.Sum64(key), 1)
	}
	return int64(head[0]), keyHash, ok && hasPublisher && hasKey
}
