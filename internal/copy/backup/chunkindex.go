package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"felix.dev/felix/internal/copy/objstore"
)

// chunkIndex lists the chunks in the object store. It is compact, because a store can have millions of chunks.
type chunkIndex struct {
	store  objstore.Store
	chunks []storedChunk // sorted by sum
	// leftovers are files that Felix wrote but no manifest can reference, such as those of interrupted writes.
	leftovers []objstore.Info
}

type storedChunk struct {
	sum      [sha256.Size]byte
	size     int32
	archived bool
}

func (c *storedChunk) object() object {
	return object{SHA256: hex.EncodeToString(c.sum[:]), Bytes: int64(c.size)}
}

func parseDigest(text string) (sum [sha256.Size]byte, ok bool) {
	if len(text) != 2*sha256.Size || text != strings.ToLower(text) {
		return sum, false
	}
	_, err := hex.Decode(sum[:], []byte(text))
	return sum, err == nil
}

func (r *Repository) listChunks(ctx context.Context) (chunkIndex, error) {
	in := chunkIndex{store: r.Store}
	err := r.Store.List(ctx, chunkFolder, func(o objstore.Info) {
		name, isChunk := strings.CutSuffix(strings.TrimPrefix(o.Key, chunkFolder+"/"), chunkSuffix)
		if sum, ok := parseDigest(name); ok && isChunk {
			in.chunks = append(in.chunks, storedChunk{sum: sum, size: int32(min(o.Size, maxChunkBytes+1)), archived: o.Archived})
		} else if isChunk || strings.HasSuffix(o.Key, objstore.PartialSuffix) {
			in.leftovers = append(in.leftovers, o)
		}
	})
	slices.SortFunc(in.chunks, func(a, b storedChunk) int { return bytes.Compare(a.sum[:], b.sum[:]) })
	in.chunks = slices.CompactFunc(in.chunks, func(a, b storedChunk) bool { return a.sum == b.sum })
	return in, err
}

// find returns the index of an object in the chunks slice, or -1 if it is absent, and whether its size is correct.
func (in chunkIndex) find(o object) (i int, intact bool) {
	sum, _ := parseDigest(o.SHA256) // cannot fail: the digest was validated when the manifest was read
	i, ok := slices.BinarySearchFunc(in.chunks, sum, func(c storedChunk, sum [sha256.Size]byte) int { return bytes.Compare(c.sum[:], sum[:]) })
	if !ok {
		return -1, false
	}
	return i, int64(in.chunks[i].size) == o.Bytes
}

// isReusable reports whether a new backup can reference a stored object. An object in an archive storage class, such as
// Glacier, does not qualify, because it is readable only while temporarily restored.
func (in chunkIndex) isReusable(o object) bool {
	i, intact := in.find(o)
	return intact && !in.chunks[i].archived
}

// checkObject returns an error if an object is missing, has the wrong size or is archived without a readable copy.
func (in chunkIndex) checkObject(ctx context.Context, o object) error {
	i, intact := in.find(o)
	if !intact {
		return missingObjectError(o)
	}
	if !in.chunks[i].archived {
		return nil
	}
	r, _, err := in.store.Open(ctx, o.key())
	if errors.Is(err, fs.ErrNotExist) {
		return missingObjectError(o)
	}
	if err != nil {
		return err
	}
	in.chunks[i].archived = false
	return r.Close()
}

// confirmMissing returns an error unless a download confirms that an object is missing or has the wrong size.
func (in chunkIndex) confirmMissing(ctx context.Context, o object) error {
	r, size, err := in.store.Open(ctx, o.key())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer r.Close()
	if size == o.Bytes {
		return fmt.Errorf("%s exists, but the store did not list it correctly; repeat the command", o.key())
	}
	return nil
}

func (in chunkIndex) checkStream(ctx context.Context, s *streamBackup) error {
	for c := range s.chunks() {
		if err := in.checkObject(ctx, c.object); err != nil {
			return fmt.Errorf("stream %s: %w", s.Spec.Name, err)
		}
	}
	return nil
}

func missingObjectError(o object) error {
	return fmt.Errorf("%w: %s is missing or has the wrong size", ErrCorrupt, o.key())
}
