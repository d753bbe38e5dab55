package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// ErrTooLarge reports an object above the limit given to Get.
var ErrTooLarge = errors.New("the object is larger than expected")

// Store is a set of objects.
type Store interface {
	// Put creates or replaces an object atomically.
	Put(ctx context.Context, key string, data []byte) error
	// Get returns an object of at most limit bytes. The error for a missing one is fs.ErrNotExist.
	Get(ctx context.Context, key string, limit int64) ([]byte, error)
	// List returns the objects in a folder, which need not exist.
	List(ctx context.Context, folder string) ([]Info, error)
	// Delete removes an object if it exists.
	Delete(ctx context.Context, key string) error
	// Close releases idle connections.
	Close()
}

// Info describes an object.
type Info struct {
	Key      string
	Size     int64
	Modified time.Time // by the store's clock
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

func readSized(r io.Reader, size, limit int64) ([]byte, error) {
	if size < 0 || size > limit {
		return nil, fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, size, limit)
	}
	data := make([]byte, size)
	_, err := io.ReadFull(r, data)
	return data, err
}
