package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"

	"felix.dev/felix/broker/admin"
)

// visitor receives the parts of a manifest as they are read, so that the manifest need not fit in
// memory. The parts are not verified until the read has succeeded. The zero value retains everything.
type visitor struct {
	// chunk, if set, receives each chunk and state object. The decoded shard then omits them.
	chunk func(chunk)
	// stream, if set, receives each stream after its chunks. The stream is then not stored in the manifest.
	stream func(*streamBackup)
	// reset, if set, discards the parts received so far, because the manifest is read again.
	reset func()
}

// decodeManifest reads and verifies a manifest. A read error from r is returned unchanged.
func decodeManifest(r io.Reader, v visitor) (*manifest, error) {
	source := &errorRecorder{Reader: r}
	m, err := decodeEnvelope(source, v)
	if source.err != nil {
		return nil, source.err
	}
	return m, err
}

func decodeEnvelope(r io.Reader, v visitor) (*manifest, error) {
	e, rest, err := readHeader(r)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: invalid manifest: %w", ErrCorrupt, err)
	case e.Format != formatName:
		return nil, fmt.Errorf("%w: the manifest has format %.40q", ErrForeign, e.Format)
	case e.Version > formatVersion:
		return nil, fmt.Errorf("%w: it has format version %d, and this release supports %d", ErrNewer, e.Version, formatVersion)
	}
	m, sum := new(manifest), &bodyHash{hash: sha256.New()}
	d := bodyDecoder{Decoder: json.NewDecoder(io.TeeReader(rest, sum)), visitor: v}
	d.DisallowUnknownFields() // reject unknown fields, so that a restore never drops a stream setting silently
	decodeErr := d.decodeBody(m)
	if _, err := io.Copy(sum, rest); err != nil {
		return nil, err
	}
	switch got := sum.finish(); {
	case e.Version < 1 || e.SHA256 != got || e.Notes != nil && e.NotesSHA256 != digest(e.Notes):
		return nil, fmt.Errorf("%w: the manifest's checksum or version is wrong", ErrCorrupt)
	case errors.Is(decodeErr, ErrCorrupt):
		return nil, decodeErr
	case decodeErr != nil:
		return nil, fmt.Errorf("%w: %w", ErrNewer, decodeErr)
	case d.InputOffset() != sum.size:
		return nil, fmt.Errorf("%w: data follows the manifest's body", ErrCorrupt)
	case e.Notes != nil:
		if err := json.Unmarshal(e.Notes, &m.notes); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNewer, err)
		}
	}
	if err := m.checkRevocations(); err != nil {
		return nil, err
	}
	return m, nil
}

// readHeader returns the fields that precede the body, and a reader that starts at the body.
func readHeader(r io.Reader) (h header, _ io.Reader, _ error) {
	d := json.NewDecoder(r)
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return h, nil, errors.Join(errors.New("not a JSON object"), err)
	}
	fields := map[json.Token]any{"format": &h.Format, "version": &h.Version, "sha256": &h.SHA256, "notes": &h.Notes, "notes_sha256": &h.NotesSHA256}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return h, nil, err
		}
		if key == "body" {
			rest := bufio.NewReaderSize(io.MultiReader(d.Buffered(), r), 64<<10)
			if _, err := rest.ReadSlice('{'); err != nil {
				return h, nil, err
			}
			return h, rest, rest.UnreadByte()
		}
		field, known := fields[key]
		if !known {
			field = new(json.RawMessage)
		}
		if err := d.Decode(field); err != nil {
			return h, nil, err
		}
	}
	_, err := d.Token() // consume the closing brace of a manifest that has no body
	return h, d.Buffered(), err
}

// errorRecorder remembers a read error, so that store failures can be distinguished from decoding failures.
type errorRecorder struct {
	io.Reader
	err error
}

func (r *errorRecorder) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.Reader.Read(p)
	if !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

// bodyHash hashes a manifest's body. It excludes the final brace and white space, which close the enclosing object.
type bodyHash struct {
	hash hash.Hash
	size int64
	tail []byte // trailing input that is not hashed yet, because it may be the end of the file
}

func (b *bodyHash) Write(p []byte) (int, error) {
	const withheld = 64
	b.tail = append(b.tail, p...)
	n := max(0, len(b.tail)-withheld)
	b.add(b.tail[:n])
	b.tail = append(b.tail[:0], b.tail[n:]...)
	return len(p), nil
}

func (b *bodyHash) add(p []byte) {
	b.hash.Write(p)
	b.size += int64(len(p))
}

func (b *bodyHash) finish() string {
	const space = " \t\r\n"
	body, _ := bytes.CutSuffix(bytes.TrimRight(b.tail, space), []byte("}"))
	b.add(bytes.TrimRight(body, space))
	return hex.EncodeToString(b.hash.Sum(nil))
}

// bodyDecoder decodes and validates the body of a manifest, one chunk at a time.
type bodyDecoder struct {
	*json.Decoder
	visitor visitor
}

// decodeElements runs the callback once per element of a JSON array or object. It treats null as empty.
func (d bodyDecoder) decodeElements(open json.Delim, element func() error) error {
	switch t, err := d.Token(); {
	case err != nil || t == nil:
		return err
	case t != open:
		return fmt.Errorf("found %.40v instead of %v", t, open)
	}
	for d.More() {
		if err := element(); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

// decodeFields decodes an object. fields maps each key to a pointer, or to a function that decodes one array element.
func (d bodyDecoder) decodeFields(fields map[json.Token]any) error {
	return d.decodeElements('{', func() error {
		key, err := d.Token()
		if err != nil {
			return err
		}
		switch field := fields[key].(type) {
		case nil:
			return fmt.Errorf("unknown field %.40q", key)
		case func() error:
			return d.decodeElements('[', field)
		default:
			return d.Decode(field)
		}
	})
}

func (d bodyDecoder) decodeBody(m *manifest) error {
	seen := make(map[admin.Name]bool)
	return d.decodeFields(map[json.Token]any{"id": &m.ID, "created": &m.Created, "revokes": &m.Revokes, "signs_out": &m.SignsOut, "streams": func() error {
		var s streamBackup
		if err := d.decodeStream(&s); err != nil {
			return fmt.Errorf("stream %s: %w", s.Spec.Name, err)
		}
		if seen[s.Spec.Name] {
			return fmt.Errorf("%w: stream %s is listed twice", ErrCorrupt, s.Spec.Name)
		}
		if seen[s.Spec.Name] = true; d.visitor.stream != nil {
			d.visitor.stream(&s)
		} else {
			m.Streams = append(m.Streams, s)
		}
		return nil
	}})
}

func (d bodyDecoder) decodeStream(s *streamBackup) error {
	err := d.decodeFields(map[json.Token]any{"spec": &s.Spec, "incarnation": &s.Incarnation, "highest_offset": &s.Highest, "shards": func() error {
		var shard shardBackup
		if err := d.decodeShard(&shard); err != nil {
			return fmt.Errorf("shard %d: %w", len(s.Shards), err)
		}
		s.Shards = append(s.Shards, shard)
		return nil
	}})
	if err != nil {
		return err
	}
	if err := s.Spec.CatalogName().ValidateEntry(); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if hasLog(&s.Spec) && len(s.Shards) != int(s.Spec.Shards) {
		return fmt.Errorf("%w: %d of %d shards are listed", ErrCorrupt, len(s.Shards), s.Spec.Shards)
	}
	return nil
}

func (d bodyDecoder) decodeShard(s *shardBackup) error {
	var last chunk
	decodeChunk := func() error {
		var c chunk
		if err := d.Decode(&c); err != nil {
			return err
		}
		if at := max(s.First, last.Next); c.First > at || last.Next > 0 && c.First != at || c.Next <= at {
			return fmt.Errorf("%w: no chunk continues at offset %d", ErrCorrupt, at)
		}
		if last = c; d.visitor.chunk == nil {
			s.Chunks = append(s.Chunks, c)
		}
		return d.visit(c)
	}
	err := d.decodeFields(map[json.Token]any{
		"first_offset": &s.First, "next_offset": &s.Next, "tail": &s.Tail, "state": &s.State, "compaction": &s.Compaction, "chunks": decodeChunk,
	})
	if err != nil {
		return err
	}
	if at := max(s.First, last.Next); at != s.Next {
		return fmt.Errorf("%w: the chunks end at offset %d instead of %d", ErrCorrupt, at, s.Next)
	}
	if !s.isComplete() {
		return fmt.Errorf("%w: the chunks end at offset %d, but are compacted up to offset %d", ErrCorrupt, s.Next, s.Compaction.Point)
	}
	for _, o := range s.State {
		if err := d.visit(chunk{object: o}); err != nil {
			return err
		}
	}
	if d.visitor.chunk != nil {
		s.State = nil
	}
	return nil
}

func (d bodyDecoder) visit(c chunk) error {
	if _, ok := parseDigest(c.SHA256); !ok || c.Bytes < 0 || c.Bytes > maxChunkBytes {
		return fmt.Errorf("%w: invalid chunk %.70q of %d bytes", ErrCorrupt, c.SHA256, c.Bytes)
	}
	if d.visitor.chunk != nil {
		d.visitor.chunk(c)
	}
	return nil
}
