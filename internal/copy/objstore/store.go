package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// Errors for an object that cannot be read.
var (
	ErrTooLarge = errors.New("the object is larger than expected")
	ErrArchived = errors.New("the object is archived and must first be restored to a readable storage class")
)

// Store is a set of objects.
type Store interface {
	// Put creates or replaces an object atomically.
	Put(ctx context.Context, key string, data []byte) error
	// Open returns a reader for an object, and the object's size. It returns fs.ErrNotExist if the object is missing.
	Open(ctx context.Context, key string) (r io.ReadCloser, size int64, err error)
	// List calls the visit callback for each object in a folder, which need not exist. It may repeat an object.
	List(ctx context.Context, folder string, visit func(Info)) error
	// Delete removes an object if it exists.
	Delete(ctx context.Context, key string) error
	// Close releases idle connections.
	Close()
}

// Info describes an object.
type Info struct {
	Key      string
	Size     int64
	Modified time.Time // modification time, according to the store's clock
	// Archived is set for storage classes such as Glacier, whose objects are readable only while temporarily restored.
	Archived bool
}

// Open returns the store for a directory path or an s3://BUCKET/PREFIX URL.
func Open(target string, options S3Options) (Store, error) {
	scheme, rest, isURL := strings.Cut(target, "://")
	switch {
	case isURL && scheme == "s3":
		return openS3(rest, options)
	case isURL, target == "", strings.HasPrefix(target, "s3:"):
		return nil, errors.New("the target must be a directory or s3://BUCKET/PREFIX")
	}
	return directory(target), nil
}

// Get reads a whole object. It returns ErrTooLarge if the object exceeds limit bytes.
func Get(ctx context.Context, s Store, key string, limit int64) ([]byte, error) {
	r, size, err := s.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if size > limit {
		return nil, fmt.Errorf("%s: %w: %d bytes, limit %d", key, ErrTooLarge, size, limit)
	}
	data := make([]byte, size)
	_, err = io.ReadFull(r, data)
	return data, err
}
