package backup

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

const reasonRedriven = "its redrive was unfinished in the restored backup"

type deadLetterKey struct {
	group  string
	tag    byte
	offset uint64
}

// deadLetterKeyOf returns the zero key for an entry of another table or of format version 1.
func deadLetterKeyOf(c shardstate.Change) deadLetterKey {
	n := len(c.Key) - groupformat.SubkeyLen
	if c.Table != shardstate.TableDeadLetters || n < 0 || c.Key[n] != 0 {
		return deadLetterKey{}
	}
	return deadLetterKey{c.Key[:n], c.Key[n+1], groupformat.OffsetOfKey(c.Key)}
}

func (k deadLetterKey) put(value []byte) shardstate.Change {
	return shardstate.Change{Table: shardstate.TableDeadLetters, Key: k.group + groupformat.Subkey(k.tag, k.offset), Entry: shardstate.Entry{Value: value}}
}

// deadLetterMerge selects the record copies in a later backup that the rewound groups cannot read from the log.
type deadLetterMerge struct {
	oldest uint64 // the oldest offset in the restored log
	until  time.Time

	restored map[deadLetterKey]bool   // the earlier backup's entries below oldest
	letters  map[deadLetterKey][]byte // the later backup's dead letters, until their copies follow
	headers  map[string]*groupformat.Header
	changed  map[string]bool

	// The earlier backup's groups in format version 1, which cannot store copies, and their form in version 2.
	progressV1, lettersV1 map[string][]byte
	upgraded              map[string]*groupformat.Upgraded
}

// keepOnlyCopies adds a dead letter to the rewound groups for each record from before the restore time that exists only
// as a copy in the later backup.
func (w *streamRestorer) keepOnlyCopies(ctx context.Context, state *stateWriter, shard *shardBackup) error {
	m := &deadLetterMerge{
		oldest: max(shard.First, state.table.trimOffset()), until: w.until,
		restored: make(map[deadLetterKey]bool), letters: make(map[deadLetterKey][]byte),
		headers: make(map[string]*groupformat.Header), changed: make(map[string]bool),
		progressV1: make(map[string][]byte), lettersV1: make(map[string][]byte), upgraded: make(map[string]*groupformat.Upgraded),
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
	return state.add(ctx, m.groupChanges())
}

func (m *deadLetterMerge) addEarlier(c shardstate.Change) {
	switch k := deadLetterKeyOf(c); {
	case c.Table == shardstate.TableGroups:
		if m.headers[c.Key] = groupformat.ParseHeader(c.Value); m.headers[c.Key] == nil {
			m.progressV1[c.Key] = bytes.Clone(c.Value)
		}
	case c.Table == shardstate.TableDeadLetters && k.tag == 0:
		m.lettersV1[c.Key] = bytes.Clone(c.Value)
	case k.tag != 0 && k.offset < m.oldest:
		m.restored[k] = true
	}
}

// adopt chooses the header of a group that the earlier backup lacks or has in format version 1.
func (m *deadLetterMerge) adopt(group string, later *groupformat.Header) {
	if later == nil {
		return
	}
	m.headers[group] = later.Restarted(m.oldest)
	if u := groupformat.Upgrade(m.progressV1[group], m.lettersV1[group], later); u != nil {
		m.headers[group], m.upgraded[group] = u.Header, u
		for _, offset := range u.DeadLetters {
			m.restored[deadLetterKey{group, groupformat.TagDeadLetter, offset}] = true
		}
	}
}

// addLater returns the changes for a page of the later backup. Headers precede dead letters, which precede their copies.
func (m *deadLetterMerge) addLater(entries []shardstate.Change) (changes []shardstate.Change, _ error) {
	for _, c := range entries {
		switch k := deadLetterKeyOf(c); {
		case c.Table == shardstate.TableGroups && m.headers[c.Key] == nil:
			m.adopt(c.Key, groupformat.ParseHeader(c.Value))
		case k.offset >= m.oldest, m.restored[k], m.headers[k.group] == nil:
		case k.tag == groupformat.TagDeadLetter:
			m.letters[k] = bytes.Clone(c.Value)
		case k.tag == groupformat.TagCopy:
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
	h, letterKey := m.headers[k.group], deadLetterKey{k.group, groupformat.TagDeadLetter, k.offset}
	m.changed[k.group] = true
	h.CopyBytes += uint64(len(record))
	if m.restored[letterKey] {
		return []shardstate.Change{k.put(record)}
	}
	h.DeadLetters++
	letter, listed := m.letters[letterKey]
	if !listed {
		letter = groupformat.EncodeDeadLetter(0, uint64(m.until.UnixMilli()), keyHash, reasonRedriven)
	}
	delete(m.letters, letterKey)
	return []shardstate.Change{letterKey.put(letter), k.put(record)}
}

func (m *deadLetterMerge) groupChanges() (changes []shardstate.Change) {
	for _, group := range slices.Sorted(maps.Keys(m.changed)) {
		if u := m.upgraded[group]; u != nil {
			for _, first := range slices.Sorted(maps.Keys(u.Pages)) {
				key := group + groupformat.Subkey(groupformat.TagPage, first)
				changes = append(changes, shardstate.Change{Table: shardstate.TableGroupAcks, Key: key, Entry: shardstate.Entry{Value: u.Pages[first]}})
			}
			for _, offset := range u.DeadLetters {
				changes = append(changes, deadLetterKey{group, groupformat.TagDeadLetter, offset}.put(groupformat.EncodeDeadLetter(0, 0, 0, "")))
			}
		}
		changes = append(changes,
			shardstate.Change{Table: shardstate.TableGroups, Key: group, Entry: shardstate.Entry{Value: m.headers[group].Encode(), Version: 1}},
			shardstate.Change{Table: shardstate.TableDeadLetters, Key: group, Deleted: true}) // the list of format version 1
	}
	return changes
}

// parseCopy returns the time of a record's copy, and the hash by which an ordered group identifies the record's key.
func parseCopy(b []byte) (micros int64, keyHash uint64, ok bool) {
	d := codec.Decoder{Rest: b}
	micros, flags := int64(d.Uvarint()), d.Uvarint()
	for _, flag := range []uint64{groupformat.RecordProducerTime, groupformat.RecordNullHeaders} {
		if flags&flag != 0 {
			d.Uvarint()
		}
	}
	d.Field() // the publisher
	if key := d.Field(); flags&groupformat.RecordKeyed != 0 {
		keyHash = max(xxhash.Sum64(key), 1)
	}
	return micros, keyHash, !d.Failed
}
