package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/minio/minio-go/v7"
)

// downloadAttempts is the number of consecutive connections that fail without data before Read returns an error.
const downloadAttempts = 3

// download reads an object. The library does not retry a lost connection, so download reopens the object at the offset
// that it has reached.
type download struct {
	connect      func() error
	wrapError    func(error) error
	body         io.ReadCloser
	cancel       context.CancelFunc
	offset, size int64
}

func (b *bucket) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	d := &download{wrapError: func(err error) error { return b.wrapError("read", key, err) }}
	d.connect = func() error {
		ctx, cancel := context.WithTimeout(ctx, operationTimeout)
		d.cancel = cancel
		return b.retry(ctx, func(client *regionalClient) error { return d.request(ctx, client.Client, b.name, b.prefix+key) })
	}
	if err := d.connect(); err != nil {
		return nil, 0, errors.Join(d.wrapError(err), d.Close())
	}
	return d, d.size, nil
}

func (d *download) request(ctx context.Context, client *minio.Client, bucket, key string) error {
	var o minio.GetObjectOptions
	if d.offset > 0 {
		if err := o.SetRange(d.offset, 0); err != nil {
			return err
		}
	}
	body, info, _, err := minio.Core{Client: client}.GetObject(ctx, bucket, key, o)
	if err != nil {
		return err
	}
	switch {
	case info.Size < 0:
		err = errors.New("the response has no Content-Length")
	case d.offset == 0:
		d.size = info.Size
	case info.Size == d.size: // the server ignored the Range header and sent the whole object, so skip the bytes already read
		_, err = io.CopyN(io.Discard, body, d.offset)
	case info.Size != d.size-d.offset:
		err = fmt.Errorf("the response has %d bytes instead of the remaining %d", info.Size, d.size-d.offset)
	}
	if err != nil {
		return errors.Join(err, body.Close())
	}
	d.body = body
	return nil
}

func (d *download) Read(p []byte) (int, error) {
	for attempt := 1; d.offset < d.size; attempt++ {
		if d.body == nil {
			if err := d.connect(); err != nil {
				return 0, errors.Join(d.wrapError(err), d.Close())
			}
		}
		n, err := d.body.Read(p)
		if d.offset += int64(n); n > 0 || err == nil {
			return n, nil
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if _ = d.Close(); attempt == downloadAttempts {
			return 0, d.wrapError(err)
		}
	}
	return 0, io.EOF
}

func (d *download) Close() error {
	if d.body != nil {
		_ = d.body.Close() // a close error cannot affect the data read
		d.body = nil
	}
	d.cancel()
	return nil
}
