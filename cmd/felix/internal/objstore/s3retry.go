package objstore

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/minio/minio-go/v7"
)

// retryTimeout is how long a request is retried before it fails. The library's own retries last only a few seconds.
const retryTimeout = 2 * time.Minute

// firstContactTimeout replaces retryTimeout until the server has responded once, so that a wrong endpoint fails fast.
const firstContactTimeout = 2 * time.Second

// retry repeats an idempotent request while its failure is transient. If the server reports that the bucket is in
// another region, retry switches to that region.
func (b *bucket) retry(ctx context.Context, request func(*regionalClient) error) error {
	policy := backoff.NewExponentialBackOff()
	policy.MaxInterval = 5 * time.Second
	start := time.Now()
	var last error // the last transient error, returned in place of a timeout
	_, err := backoff.Retry(ctx, func() (_ struct{}, err error) {
		client := b.client.Load()
		err = request(client)
		if region := minio.ToErrorResponse(err).Region; region != "" && region != client.region {
			if err = b.useRegion(region); err == nil {
				err = request(b.client.Load())
			}
		}
		if err == nil || minio.ToErrorResponse(err).StatusCode != 0 {
			b.hasResponded.Store(true)
		}
		if err != nil && (!b.hasResponded.Load() && time.Since(start) > firstContactTimeout || !isTransient(err) || ctx.Err() != nil) {
			return struct{}{}, backoff.Permanent(err)
		}
		last = err
		return struct{}{}, err
	}, backoff.WithBackOff(policy), backoff.WithMaxElapsedTime(retryTimeout))
	if last != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return last
	}
	return err
}

func isTransient(err error) bool {
	if e := minio.ToErrorResponse(err); e.StatusCode != 0 {
		return e.Code == "RequestTimeout" || slices.Contains([]int{
			http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError,
			http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
		}, e.StatusCode)
	}
	_, network := errors.AsType[net.Error](err)
	return network || errors.Is(err, io.ErrUnexpectedEOF)
}

// wrapError adds the operation, the server's error code and any remedy to err.
func (b *bucket) wrapError(op, key string, err error) error {
	if err == nil {
		return nil
	}
	switch code := minio.ToErrorResponse(err).Code; code {
	case "":
	case "NoSuchKey":
		err = fs.ErrNotExist
	case "InvalidObjectState":
		err = fmt.Errorf("%s: %w: %w", code, err, ErrArchived)
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		err = fmt.Errorf("%s: %w; check the S3 credentials and their permissions", code, err)
	default:
		err = fmt.Errorf("%s: %w", code, err)
	}
	if _, untrusted := errors.AsType[x509.UnknownAuthorityError](err); untrusted {
		err = errors.New("the server's certificate is signed by an unknown CA; set --s3-ca-file or AWS_CA_BUNDLE")
	}
	return fmt.Errorf("%s s3://%s/%s%s: %w", op, b.name, b.prefix, key, err)
}
