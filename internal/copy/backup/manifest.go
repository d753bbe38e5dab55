package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/wire"
)

const (
	formatName       = "felix-backup"
	formatVersion    = 1
	maxManifestBytes = 1 << 30
)

// Errors for a backup that cannot be used.
var (
	ErrCorrupt = errors.New("corrupt or incomplete backup")
	ErrForeign = errors.New("not a Felix backup")
	ErrNewer   = errors.New("the backup requires a newer release of Felix")
)

// header is the part of a manifest file that precedes the body.
type header struct {
	Format      string          `json:"format"`
	Version     int             `json:"version"`
	SHA256      string          `json:"sha256"`
	Notes       json.RawMessage `json:"notes,omitempty"`
	NotesSHA256 string          `json:"notes_sha256,omitempty"`
}

// manifest is the body of a manifest file. When you add a field here or to a nested type, add it to bodyDecoder too.
type manifest struct {
	ID      string         `json:"id"`
	Created time.Time      `json:"created"`
	Streams []streamBackup `json:"streams"`
	// Revokes is set if the notes revoke a subject. Earlier releases, which would ignore them, then reject the manifest.
	Revokes bool `json:"revokes,omitempty"`
	// SignsOut is like Revokes for sign-outs, which release 0.5.0 would ignore.
	SignsOut bool `json:"signs_out,omitempty"`

	notes *notes // optional metadata; nil if an earlier release wrote the manifest
}

// notes contains optional metadata. It is stored outside the body, because older releases reject unknown body fields.
type notes struct {
	Streams map[string]streamNotes `json:"streams"` // keyed by stream incarnation
	// Deleted lists the incarnations in earlier backups that the broker confirmed as deleted.
	Deleted []string `json:"deleted,omitempty"`
	// The backup has every record acknowledged before CutFrom, and no progress from after CutTo. Both are zero in the
	// backups of earlier releases, which copied each shard independently.
	CutFrom time.Time `json:"cut_from,omitzero"`
	CutTo   time.Time `json:"cut_to,omitzero"`
	// TrimmedRecords counts the records in reused chunks that precede their shard's first offset, and are not restored.
	TrimmedRecords uint64 `json:"trimmed_records,omitempty"`
	// Revocations has the tenants' revocation lists, with their markers.
	Revocations []admin.Revocation `json:"revocations,omitempty"`
	SignOuts    []admin.SignOut    `json:"sign_outs,omitempty"`
}

type streamNotes struct {
	Created     time.Time `json:"created,omitzero"`
	FirstOffset uint64    `json:"first_offset,omitempty"` // offset at which a Postgres stream began; unset for other streams

	ShardHistory wire.ShardHistory `json:"shard_history,omitempty"`
	// Placement has the flags of all wire.KeyPlacements of the stream.
	Placement uint32 `json:"placement,omitempty"`
	// Groups has the committed offsets of a Postgres stream's consumer groups.
	Groups map[string]uint64 `json:"groups,omitempty"`
	// LargestShardBytes is set if the shards were allowed to exceed their equal shares of the size limit.
	LargestShardBytes int64 `json:"largest_shard_bytes,omitempty"`
	// Partial is set if the stream was not a complete copy of its source at some time during the backup.
	Partial Partial `json:"partial,omitempty"`
}

type streamBackup struct {
	Spec        admin.StreamSpec `json:"spec"`
	Incarnation string           `json:"incarnation"`
	// Highest is the highest next offset of any shard when the backup listed the stream.
	Highest uint64        `json:"highest_offset"`
	Shards  []shardBackup `json:"shards,omitempty"` // set only for Durable and Quorum streams
}

type shardBackup struct {
	First  uint64  `json:"first_offset"` // first offset to restore; the first chunk may start earlier
	Next   uint64  `json:"next_offset"`
	Tail   string  `json:"tail,omitempty"` // tailDigest of the last record
	Chunks []chunk `json:"chunks,omitempty"`
	// Compaction describes the records in Chunks.
	Compaction compactionMarks `json:"compaction,omitzero"`
	// State contains the shard state that cannot be derived from the records, keyed by stateKind. Objects of an unknown
	// kind are verified and retained but not restored.
	State map[string]object `json:"state,omitempty"`

	// earlierTable is the shard table of an earlier backup. It is set if a restore prepends chunks from that backup.
	earlierTable shardTable
	// earlier is the shard in the last backup before the restore time, if it has the same history. It provides the
	// consumer groups.
	earlier *shardBackup
	// settled is the offset below which records are known to precede the restore time, even if a wrong clock has given them
	// later timestamps. The restored groups can depend on them.
	settled uint64
}

// chunksStart returns the first offset that the chunks contain.
func (s *shardBackup) chunksStart() uint64 {
	if len(s.Chunks) == 0 {
		return s.First
	}
	return s.Chunks[0].First
}

type object struct {
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
}

type chunk struct {
	object

	First   uint64 `json:"first_offset"`
	Next    uint64 `json:"next_offset"`
	Records uint64 `json:"records"`
	// Stored is set if the chunk has compressed or compacted records. Earlier releases then reject the manifest.
	Stored bool `json:"stored,omitempty"`
}

// header returns the prefix of the chunk's object.
func (c chunk) header() string {
	if c.Stored {
		return storedChunkHeader
	}
	return chunkHeader
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func hasLog(spec *admin.StreamSpec) bool {
	return catalog.StreamSpec{Durability: catalog.Durability(spec.Durability)}.HasLog()
}

// encode returns the contents of the manifest file, after verifying that they can be decoded.
func (m *manifest) encode() ([]byte, error) {
	notes, err := json.Marshal(m.notes)
	if err != nil {
		return nil, err
	}
	placeholder := digest(nil)
	head, err := json.Marshal(header{Format: formatName, Version: formatVersion, SHA256: placeholder, Notes: notes, NotesSHA256: digest(notes)})
	if err != nil {
		return nil, err
	}
	// The body can be large, so encode it directly after the header to avoid a copy.
	file := bytes.NewBuffer(append(head[:len(head)-1], `,"body":`...))
	start := file.Len()
	if err := json.NewEncoder(file).Encode(m); err != nil {
		return nil, err
	}
	data := file.Bytes()
	end := len(data) - 1 // exclude the encoder's trailing newline
	copy(data[bytes.Index(data, []byte(placeholder)):], digest(data[start:end]))
	if data[end] = '}'; len(data) > maxManifestBytes {
		return nil, fmt.Errorf("the manifest exceeds %d bytes; back up the streams to several targets", maxManifestBytes)
	}
	_, err = decodeManifest(bytes.NewReader(data), visitor{chunk: func(chunk) {}, stream: func(*streamBackup) {}})
	return data, err
}

// chunks yields every object that the stream's backup depends on. It yields a state object as a chunk with no offsets
// or records.
func (s *streamBackup) chunks() iter.Seq[chunk] {
	return func(yield func(chunk) bool) {
		for _, shard := range s.Shards {
			for _, c := range shard.Chunks {
				if !yield(c) {
					return
				}
			}
			for _, o := range shard.State {
				if !yield(chunk{object: o}) {
					return
				}
			}
		}
	}
}

// Summary describes a backup.
type Summary struct {
	ID string `json:"id"`
	// Created is the time at which the backup started. The backup contains every record acknowledged by then.
	Created time.Time `json:"created,omitzero"`
	Streams int       `json:"streams"`
	Records uint64    `json:"records"`
	Bytes   int64     `json:"bytes"`
	// Partial has the streams whose copies may lack acknowledged records, by name.
	Partial map[string]Partial `json:"partial,omitempty"`
	// Error is the reason that the backup cannot be restored, or empty if no problem was found.
	Error string `json:"error,omitempty"`
}

func (s *Summary) add(c chunk) {
	s.Records += c.Records
	s.Bytes += c.Bytes
}

// finish adds the time and the notes of m, after all chunks have been added. names has the streams by incarnation.
func (s *Summary) finish(m *manifest, names map[string]string) {
	if s.Created = m.Created; m.notes != nil {
		s.Records -= min(s.Records, m.notes.TrimmedRecords)
	}
	for incarnation, name := range names {
		if reason := m.partial(incarnation); reason != "" {
			if s.Partial == nil {
				s.Partial = make(map[string]Partial)
			}
			s.Partial[name] = reason
		}
	}
}

func (m *manifest) summary() Summary {
	sum := Summary{ID: m.ID, Streams: len(m.Streams)}
	names := make(map[string]string, len(m.Streams))
	for i := range m.Streams {
		names[m.Streams[i].Incarnation] = m.Streams[i].Spec.String()
		for c := range m.Streams[i].chunks() {
			sum.add(c)
		}
	}
	sum.finish(m, names)
	return sum
}
