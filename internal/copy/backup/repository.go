package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/copy/objstore"
	"felix.dev/felix/internal/format/logpage"
)

const (
	manifestFolder    = "backups"
	chunkFolder       = "chunks"
	chunkSuffix       = ".felix"
	chunkHeader       = "FELIXBAK\x00\x01"
	storedChunkHeader = "FELIXBAK\x00\x02"
	idTimeLayout      = "20060102T150405.000Z"

	// chunkBytes is the size at which a backup uploads the chunk that it is filling and starts a new one.
	chunkBytes    = 4 << 20
	maxChunkBytes = chunkBytes + logpage.MaxBytes
	// maxWorkers is the number of shards processed concurrently, which also limits the chunks in memory.
	maxWorkers = 4
)

var manifestKeyPattern = regexp.MustCompile(`^` + manifestFolder + `/(\d{8}T\d{6}\.\d{3}Z-[a-z0-9]{6})\.json$`)

// ErrNoBackups reports a target without manifests.
var ErrNoBackups = errors.New("the target contains no Felix backups")

// Repository is the set of backups in a store. All fields are required.
type Repository struct {
	Store objstore.Store
	Now   func() time.Time
	// Progress receives the number of records just processed. It may be called concurrently.
	Progress func(records int)
}

func manifestKey(id string) string { return manifestFolder + "/" + id + ".json" }

func (o object) key() string { return chunkFolder + "/" + o.SHA256 + chunkSuffix }

// listTwice visits the objects of two listings of a small folder. A listing that omits objects can look complete, and
// overlooking a manifest or lease would let a prune delete chunks that are in use.
func (r *Repository) listTwice(ctx context.Context, folder string, visit func(objstore.Info)) error {
	if err := r.Store.List(ctx, folder, visit); err != nil {
		return err
	}
	return r.Store.List(ctx, folder, visit)
}

// listIDs returns the ids of the backups, newest first.
func (r *Repository) listIDs(ctx context.Context) ([]string, error) {
	var ids []string
	err := r.listTwice(ctx, manifestFolder, func(o objstore.Info) {
		if m := manifestKeyPattern.FindStringSubmatch(o.Key); m != nil {
			ids = append(ids, m[1])
		}
	})
	slices.Sort(ids)
	slices.Reverse(ids)
	return slices.Compact(ids), err
}

// selectIDs returns id if that backup exists, or all ids if id is empty. It fails if the result would be empty.
func (r *Repository) selectIDs(ctx context.Context, id string) ([]string, error) {
	switch ids, err := r.listIDs(ctx); {
	case err != nil:
		return nil, err
	case len(ids) == 0:
		return nil, ErrNoBackups
	case id == "":
		return ids, nil
	case !slices.Contains(ids, id):
		return nil, fmt.Errorf("backup %q does not exist; the newest is %s", id, ids[0])
	}
	return []string{id}, nil
}

// readManifest reads an invalid manifest twice, because a proxy may have changed only one download. No checksum covers
// the format and version, so such a change can also make the manifest look foreign or newer.
func (r *Repository) readManifest(ctx context.Context, id string, v visitor) (*manifest, error) {
	m, err := r.downloadManifest(ctx, id, v)
	if !isUnusable(err) || errors.Is(err, objstore.ErrArchived) {
		return m, err
	}
	if v.reset != nil {
		v.reset()
	}
	return r.downloadManifest(ctx, id, v)
}

func (r *Repository) downloadManifest(ctx context.Context, id string, v visitor) (*manifest, error) {
	file, _, err := r.Store.Open(ctx, manifestKey(id))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	m, err := decodeManifest(io.LimitReader(file, maxManifestBytes), v)
	if err == nil && m.ID != id {
		err = fmt.Errorf("%w: the manifest belongs to backup %.40q", ErrCorrupt, m.ID)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", manifestKey(id), err)
	}
	return m, nil
}

// readNotes verifies a manifest and returns its notes, which are empty if it has none.
func (r *Repository) readNotes(ctx context.Context, id string) (notes, error) {
	m, err := r.readManifest(ctx, id, visitor{chunk: func(chunk) {}, stream: func(*streamBackup) {}})
	if err != nil || m.notes == nil {
		return notes{}, err
	}
	return *m.notes, nil
}

// isUnusable reports whether err is a problem with a backup's objects, as opposed to a failure of the store.
func isUnusable(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrForeign) || errors.Is(err, ErrNewer) || errors.Is(err, objstore.ErrArchived)
}

func (r *Repository) readObject(ctx context.Context, o object) ([]byte, error) {
	data, err := objstore.Get(ctx, r.Store, o.key(), o.Bytes)
	intact := err == nil && digest(data) == o.SHA256
	if err == nil && !intact { // a proxy may have changed only this download
		data, err = objstore.Get(ctx, r.Store, o.key(), o.Bytes)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, objstore.ErrTooLarge):
		return nil, missingObjectError(o)
	case err != nil:
		return nil, err
	case !intact && digest(data) != o.SHA256:
		return nil, fmt.Errorf("%w: the checksum of %s does not match", ErrCorrupt, o.key())
	}
	return data, nil
}

func (r *Repository) readChunk(ctx context.Context, c chunk) ([]seglog.Record, error) {
	data, err := r.readObject(ctx, c.object)
	if err != nil {
		return nil, err
	}
	page, ok := bytes.CutPrefix(data, []byte(c.header()))
	if !ok {
		return nil, fmt.Errorf("%w: %s has an unknown header", ErrCorrupt, c.key())
	}
	records, err := logpage.Parse(page)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCorrupt, c.key(), err)
	}
	if len(records) == 0 || records[0].Base != c.First || records[len(records)-1].Next() != c.Next {
		return nil, fmt.Errorf("%w: %s does not contain offsets %d to %d", ErrCorrupt, c.key(), c.First, c.Next-1)
	}
	return records, nil
}

// countEvents returns the number of records that subscribers would receive.
func countEvents(records ...seglog.Record) (n int) {
	for i := range records {
		_ = records[i].EachPart(func(part seglog.Record) error { // the records were validated when they were read
			if part.Kind == seglog.KindEvents {
				n += int(part.Count)
			}
			return nil
		})
	}
	return n
}
