package catalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"felix.dev/felix/internal/rules/revocation"
)

// A journaled file is a snapshot followed by a preallocated journal area, which records fill from the front; see
// docs/internals/formats/catalog.md. The unused area contains white space, so the file stays valid JSON. A release
// without journal support therefore reports an unsupported version rather than corruption.
const (
	journalVersion = 6
	journalOpen    = `,"journal":[null` + "\n"
	journalClose   = "]}\n"
	recordPrefix   = `,{"crc32c":`
	journalPadding = "\t" // fills the unused journal area; never occurs in a record
	// minJournalBytes is the minimum journal size. The last quarter of a journal is reserved for changes on a full disk
	// (see persist), and must be large enough for the largest stream entry.
	minJournalBytes = 128 << 10
)

// journal is the position of the writer in a journaled file. The zero value means that the file
// has no journal. Positions are file offsets with start <= next <= next+tornBytes <= end.
type journal struct {
	start, next, end int
	tornBytes        int    // number of bytes after next that an unfinished append may have written
	seq              uint64 // sequence number of the last record
	synced           bool   // whether this process has fsynced the file and its directory
}

type journalRecord struct {
	CRC32C string          `json:"crc32c"`
	Change json.RawMessage `json:"change"`
}

// journalChange is the effect of a command. The command itself is not stored, because its effect
// depends on limits that may be configured differently at the next start.
type journalChange struct {
	Seq               uint64          `json:"seq"`
	Floor             uint64          `json:"floor,omitempty"`
	Streams           []Entry         `json:"streams,omitempty"`
	RemovedStreams    []fileName      `json:"removed_streams,omitempty"`
	Tombstones        []fileTombstone `json:"tombstones,omitempty"`
	RemovedTombstones []fileName      `json:"removed_tombstones,omitempty"`
	KafkaGroups       []KafkaGroup    `json:"kafka_groups,omitempty"`

	Revocations []revocation.Entry          `json:"revocations,omitempty"`
	SignOuts    []revocation.SignOutChanges `json:"sign_outs,omitempty"`
}

// encodeJournaled encodes a state as a file with an empty journal. The journal area is at least as large as the
// snapshot, so the amortised cost of rewriting the file is constant per appended byte.
func encodeJournaled(s *State) ([]byte, journal, error) {
	return encodeWithJournal(s, func(snapshot int) int { return max(snapshot, minJournalBytes) })
}

func encodeWithJournal(s *State, size func(snapshot int) int) ([]byte, journal, error) {
	env, err := envelopeOf(s)
	if err != nil {
		return nil, journal{}, err
	}
	env.Version, env.JournalBytes = max(env.Version, journalVersion), size(len(env.Body))
	data, err := json.Marshal(env)
	if err != nil {
		return nil, journal{}, err
	}
	data = append(data[:len(data)-1], journalOpen...)
	j := journal{start: len(data), next: len(data), end: len(data) + env.JournalBytes}
	return append(append(data, padding(env.JournalBytes)...), journalClose...), j, nil
}

func padding(n int) []byte { return bytes.Repeat([]byte(journalPadding), n) }

// encodeRecord returns the journal record that describes the change from state old to state next.
func encodeRecord(seq uint64, old, next *State) ([]byte, error) {
	change := journalChange{Seq: seq, Floor: next.floor, KafkaGroups: next.kafkaGroups.changes(old.kafkaGroups)}
	change.Revocations = next.revocations.changes(old.revocations)
	change.SignOuts = next.revocations.signOutChanges(old.revocations)
	for c := range next.Changes(old) {
		if c.New == nil {
			change.RemovedStreams = append(change.RemovedStreams, fileName(c.Name))
		} else {
			change.Streams = append(change.Streams, *c.New)
		}
	}
	for removed, added := range next.tombstones.byAge.diff(old.tombstones.byAge) {
		if removed != nil {
			change.RemovedTombstones = append(change.RemovedTombstones, fileName(removed.value.name))
		} else {
			change.Tombstones = append(change.Tombstones, tombstoneToFile(&added.value))
		}
	}
	raw, err := json.Marshal(change)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, recordPrefix+`%q,"change":%s}`+"\n", checksum(raw), raw), nil
}

// splitJournal returns the envelope of a file as a JSON object, and the offset of the journal or
// 0 if there is none.
func splitJournal(data []byte) (envelope []byte, start int) {
	start = bytes.IndexByte(data, '\n') + 1
	head, ok := bytes.CutSuffix(data[:start], []byte(journalOpen))
	if !ok {
		return data, 0
	}
	return append(bytes.Clone(head), '}'), start
}

// replayJournal applies the journal's records to s. It modifies s, so s must not be visible to readers yet.
func replayJournal(s *State, data []byte, start, size int) (journal, error) {
	area, closed := bytes.CutSuffix(data[start:], []byte(journalClose))
	if !closed || len(area) != size {
		return journal{}, fmt.Errorf("found %d of %d bytes or no end marker: the file was truncated or edited", len(area), size)
	}
	j := journal{start: start, next: start, end: start + size}
	for rest := bytes.TrimRight(area, journalPadding); len(rest) > 0; {
		line, after, terminated := bytes.Cut(rest, []byte("\n"))
		if len(after) == 0 && isTorn(line, terminated) {
			j.tornBytes = len(rest)
			break
		}
		j.seq++
		err := errors.New("missing newline")
		if terminated {
			err = replayRecord(s, line, j.seq)
		}
		if err != nil {
			return journal{}, fmt.Errorf("record %d at byte %d: %w", j.seq, j.next, err)
		}
		j.next, rest = j.next+len(line)+1, after
	}
	return j, nil
}

// isTorn reports whether the journal's last line is an append that a crash interrupted, so that part of the line is
// still padding. A line with zero bytes, or a complete record with altered bytes, is corrupt and not torn.
func isTorn(line []byte, terminated bool) bool {
	switch {
	case bytes.IndexByte(line, 0) >= 0:
		return false
	case bytes.LastIndex(line, []byte(recordPrefix)) > 0: // another record follows
		return false
	case bytes.Contains(line, []byte(journalPadding)):
		return true
	case terminated:
		return false
	}
	_, err := recordContent(line[:len(line)-1]) // succeeds if only the newline was altered
	return err != nil
}

func recordContent(line []byte) ([]byte, error) {
	line, ok := bytes.CutPrefix(line, []byte(","))
	if !ok {
		return nil, errors.New("missing separator")
	}
	var r journalRecord
	if err := json.Unmarshal(line, &r); err != nil {
		return nil, err
	}
	if sum := checksum(r.Change); sum != r.CRC32C {
		return nil, fmt.Errorf("stored checksum is %.20q, computed checksum is %q", r.CRC32C, sum)
	}
	return r.Change, nil
}

func replayRecord(s *State, line []byte, seq uint64) error {
	raw, err := recordContent(line)
	if err != nil {
		return err
	}
	var change journalChange
	if err := unmarshalStrict(raw, &change); err != nil {
		return err
	}
	if change.Seq != seq {
		return fmt.Errorf("unexpected sequence number %d", change.Seq)
	}
	s.floor, s.kafkaGroups = change.Floor, s.kafkaGroups.with(change.KafkaGroups...)
	s.revocations = s.revocations.with(change.Revocations).withSignOuts(change.SignOuts)
	for _, n := range change.RemovedStreams {
		s.streams.set(n.name(), nil)
	}
	for _, e := range change.Streams {
		if err := s.checkAssignments(&e); err != nil {
			return err
		}
		s.streams.set(e.Spec.Name, &e)
	}
	for _, n := range change.RemovedTombstones {
		if item := s.tombstones.find(n.name().key()); item != nil {
			s.tombstones = s.tombstones.without(item)
		}
	}
	for _, g := range change.Tombstones {
		s.tombstones = s.tombstones.push(g.name().key(), tombstoneFromFile(g))
	}
	return nil
}
