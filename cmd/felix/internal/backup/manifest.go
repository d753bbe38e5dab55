package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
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

var digestPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

type envelope struct {
	Format  string          `json:"format"`
	Version int             `json:"version"`
	SHA256  string          `json:"sha256"`
	Body    json.RawMessage `json:"body"`
}

type manifest struct {
	ID      string         `json:"id"`
	Created time.Time      `json:"created"`
	Streams []streamBackup `json:"streams"`
}

type streamBackup struct {
	Spec        admin.StreamSpec `json:"spec"`
	Incarnation string           `json:"incarnation"`
	Highest     uint64           `json:"highest_offset"`
	Shards      []shardBackup    `json:"shards,omitempty"` // Durable and Quorum streams only
}

type shardBackup struct {
	First  uint64  `json:"first_offset"` // may lie inside the first chunk
	Next   uint64  `json:"next_offset"`
	Tail   string  `json:"tail,omitempty"` // see tailDigest
	Chunks []chunk `json:"chunks,omitempty"`
	// State is shard state that cannot be derived from the records, by kind. See stateKind.
	// Objects of an unknown kind are verified and retained but not restored.
	State map[string]object `json:"state,omitempty"`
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
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func hasLog(spec *admin.StreamSpec) bool {
	return spec.Durability == string(catalog.Durable) || spec.Durability == string(catalog.Quorum)
}

func (m *manifest) encode() ([]byte, error) {
	if err := m.validate(); err != nil {
		return nil, err
	}
	body, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(envelope{Format: formatName, Version: formatVersion, SHA256: digest(body), Body: body})
	if len(data) > maxManifestBytes {
		return nil, fmt.Errorf("the manifest exceeds %d bytes; back up the streams to several targets", maxManifestBytes)
	}
	return data, err
}

func decodeManifest(data []byte) (*manifest, error) {
	var e envelope
	switch err := json.Unmarshal(data, &e); {
	case err != nil:
		return nil, fmt.Errorf("%w: invalid manifest: %w", ErrCorrupt, err)
	case e.Format != formatName:
		return nil, fmt.Errorf("%w: the manifest has format %.40q", ErrForeign, e.Format)
	case e.Version > formatVersion:
		return nil, fmt.Errorf("%w: it has format version %d, and this release supports %d", ErrNewer, e.Version, formatVersion)
	case e.Version < 1 || e.SHA256 != digest(e.Body):
		return nil, fmt.Errorf("%w: the manifest's checksum or version is wrong", ErrCorrupt)
	}
	m := new(manifest)
	d := json.NewDecoder(bytes.NewReader(e.Body))
	d.DisallowUnknownFields() // a restore must not drop a stream setting silently
	if err := d.Decode(m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNewer, err)
	}
	if err := m.validate(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return m, nil
}

func (m *manifest) validate() error {
	seen := make(map[admin.Name]bool)
	for i := range m.Streams {
		s := &m.Streams[i]
		if err := s.Spec.CatalogName().ValidateEntry(); err != nil {
			return err
		}
		if seen[s.Spec.Name] {
			return fmt.Errorf("stream %s is listed twice", s.Spec.Name)
		}
		seen[s.Spec.Name] = true
		if err := s.validate(); err != nil {
			return fmt.Errorf("stream %s: %w", s.Spec.Name, err)
		}
	}
	return nil
}

func (s *streamBackup) validate() error {
	if hasLog(&s.Spec) && len(s.Shards) != int(s.Spec.Shards) {
		return fmt.Errorf("%d of %d shards are listed", len(s.Shards), s.Spec.Shards)
	}
	for o := range s.objects() {
		if !digestPattern.MatchString(o.SHA256) || o.Bytes < 0 || o.Bytes > maxChunkBytes {
			return fmt.Errorf("invalid chunk %.70q of %d bytes", o.SHA256, o.Bytes)
		}
	}
	for i, shard := range s.Shards {
		at := shard.First
		for j, c := range shard.Chunks {
			if c.First > at || j > 0 && c.First != at || c.Next <= at {
				return fmt.Errorf("shard %d: no chunk continues at offset %d", i, at)
			}
			at = c.Next
		}
		if at != shard.Next {
			return fmt.Errorf("shard %d: the chunks end at offset %d instead of %d", i, at, shard.Next)
		}
	}
	return nil
}

// objects yields every object that the stream's backup depends on.
func (s *streamBackup) objects() iter.Seq[object] {
	return func(yield func(object) bool) {
		for _, shard := range s.Shards {
			for _, c := range shard.Chunks {
				if !yield(c.object) {
					return
				}
			}
			for _, o := range shard.State {
				if !yield(o) {
					return
				}
			}
		}
	}
}

// Summary describes a backup.
type Summary struct {
	ID string `json:"id"`
	// Created is the start of the backup, which has every record acknowledged by then.
	Created time.Time `json:"created,omitzero"`
	Streams int       `json:"streams"`
	Records uint64    `json:"records"`
	Bytes   int64     `json:"bytes"`
	// Error is why the backup cannot be restored.
	Error string `json:"error,omitempty"`
}

func (m *manifest) summary() Summary {
	sum := Summary{ID: m.ID, Created: m.Created, Streams: len(m.Streams)}
	for i := range m.Streams {
		for _, shard := range m.Streams[i].Shards {
			for _, c := range shard.Chunks {
				sum.Records += c.Records
				sum.Bytes += c.Bytes
			}
			for _, o := range shard.State {
				sum.Bytes += o.Bytes
			}
		}
	}
	return sum
}
