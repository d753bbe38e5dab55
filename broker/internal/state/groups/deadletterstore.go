package groups

import (
	"maps"
	"slices"
	"strings"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

// deadLetterStore is a group's stored dead letters, record copies and last errors, with the changes of the current commit.
type deadLetterStore struct {
	state  *shardstate.State // nil unless the group is stored in format version 2
	name   string
	legacy []uint64 // the offsets that format version 1 stored, ascending

	letters, copies map[uint64][]byte // changed values by offset; nil for a deletion
	lastErrors      map[uint64][]byte // likewise
	added           int               // number of dead letters that the commit stores
	growth          int64             // the memory that they and their copies need

	read     readResult // the result of the last read from the log, which began at readFrom
	readFrom uint64
}

func (s *deadLetterStore) value(changes map[uint64][]byte, tag byte, offset uint64) []byte {
	if value, changed := changes[offset]; changed || s.state == nil {
		return value
	}
	e, _ := s.state.Get(shardstate.TableDeadLetters, s.name+groupformat.Subkey(tag, offset))
	return e.Value
}

func (s *deadLetterStore) get(offset uint64) (letter deadLetter, listed bool) {
	if value := s.value(s.letters, groupformat.TagDeadLetter, offset); value != nil {
		return decodeDeadLetter(value), true
	}
	if _, deleted := s.letters[offset]; !deleted {
		_, listed = slices.BinarySearch(s.legacy, offset)
	}
	return letter, listed
}

// put stores a dead letter, or deletes it if letter is nil.
func (s *deadLetterStore) put(offset uint64, letter *deadLetter) {
	var value []byte
	if letter != nil {
		value = letter.encode()
		s.added++
	}
	s.change(&s.letters, offset, value)
}

// putCopy stores an encoded record, or deletes it if value is nil.
func (s *deadLetterStore) putCopy(offset uint64, value []byte) { s.change(&s.copies, offset, value) }

func (s *deadLetterStore) lastError(offset uint64) string {
	return string(s.value(s.lastErrors, groupformat.TagLastError, offset))
}

// putLastError stores the last error of an open record, or deletes it if text is empty.
func (s *deadLetterStore) putLastError(offset uint64, text string) {
	switch text {
	case s.lastError(offset):
	case "":
		s.change(&s.lastErrors, offset, nil)
	default:
		s.change(&s.lastErrors, offset, []byte(text))
	}
}

func (s *deadLetterStore) change(changes *map[uint64][]byte, offset uint64, value []byte) {
	if *changes == nil {
		*changes = make(map[uint64][]byte)
	}
	if (*changes)[offset] = value; value != nil {
		s.growth += shardstate.EntryMemory(len(s.name)+groupformat.SubkeyLen, len(value))
	}
}

// copySize returns the size of a record's copy, or 0 if it has none.
func (s *deadLetterStore) copySize(offset uint64) int {
	return len(s.value(s.copies, groupformat.TagCopy, offset))
}

// storedCopies counts the stored copies of the records in a half-open offset range.
func (s *deadLetterStore) storedCopies(from, to uint64) (n uint64) {
	end := s.name + groupformat.Subkey(groupformat.TagCopy, to)
	for key := range s.state.From(shardstate.TableDeadLetters, s.name+groupformat.Subkey(groupformat.TagCopy, from)) {
		if key >= end {
			break
		}
		n++
	}
	return n
}

// record returns the copy of a record.
func (s *deadLetterStore) record(offset uint64) (*stream.Record, error) {
	r, err := decodeRecord(offset, s.value(s.copies, groupformat.TagCopy, offset))
	if err != nil {
		return nil, storageError(err)
	}
	return r, nil
}

// offsets returns the first offsets of dead letters at or above from, in ascending order.
func (s *deadLetterStore) offsets(from uint64, limit int) []uint64 {
	all := slices.Concat(s.legacy, slices.Collect(maps.Keys(s.letters)))
	first, stored := s.name+groupformat.Subkey(groupformat.TagDeadLetter, from), 0
	for key := range s.state.From(shardstate.TableDeadLetters, first) {
		if len(key) != len(first) || !strings.HasPrefix(key, first[:len(first)-8]) || stored == limit+len(s.letters) {
			break
		}
		all, stored = append(all, groupformat.OffsetOfKey(key)), stored+1
	}
	all = slices.DeleteFunc(all, func(offset uint64) bool {
		value, changed := s.letters[offset]
		return offset < from || changed && value == nil
	})
	slices.Sort(all)
	all = slices.Compact(all)
	return all[:min(len(all), limit)]
}

// appendChanges appends the encoded changes of the commit to b. Dead letters from format version 1 are stored too.
func (s *deadLetterStore) appendChanges(b []byte) []byte {
	add := func(tag byte, offset uint64, value []byte) {
		b = appendChange(b, shardstate.TableDeadLetters, groupformat.Subkey(tag, offset), value)
	}
	for _, offset := range s.legacy {
		add(groupformat.TagDeadLetter, offset, new(deadLetter).encode())
	}
	for _, offset := range slices.Sorted(maps.Keys(s.letters)) {
		add(groupformat.TagDeadLetter, offset, s.letters[offset])
	}
	for _, offset := range slices.Sorted(maps.Keys(s.lastErrors)) {
		add(groupformat.TagLastError, offset, s.lastErrors[offset])
	}
	for _, offset := range slices.Sorted(maps.Keys(s.copies)) {
		add(groupformat.TagCopy, offset, s.copies[offset])
	}
	return b
}
