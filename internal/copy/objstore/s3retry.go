package objstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/minio/minio-go/v7"
)

// retryTimeout is how long a request is retried before it fails. The library's own retries last only a few seconds.
const retryTimeout = 2 * time.Minute

// briefAttempts limits the attempts while a wrong setting is the likely cause: until the server has responded once, and
// for expired credentials. They take about as long as the library's retries.
const briefAttempts = 5

// retry repeats an idempotent request while its failure is transient. If the server reports that the bucket is in
// another region, retry switches to that region.
func (b *bucket) retry(ctx context.Context, request func(*regionalClient) error) error {
	policy := backoff.NewExponentialBackOff()
	policy.MaxInterval = 5 * time.Second
	attempts := 0
	var last error // the last transient error, returned in place of a timeout
	_, err := backoff.Retry(ctx, func() (_ struct{}, err error) {
		client := b.client.Load()
		err = request(client)
		if region := minio.ToErrorResponse(err).Region; region != "" && region != client.region {
			if err = b.useRegion(region); err == nil {
				err = request(b.client.Load())
			}
		}
		if err == nil || minio.ToErrorResponse(err).StatusCode != 0 || errors.As(err, new(documentError)) {
			b.hasResponded.Store(true)
		}
		expired := strings.HasPrefix(minio.ToErrorResponse(err).Code, "ExpiredToken")
		if expired {
			b.creds.Expire()
		}
		if expired || !b.hasResponded.Load() {
			attempts++
		}
		if err != nil && (attempts == briefAttempts || !isTransient(err) || ctx.Err() != nil) {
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

// transientCodes has the codes that the library retries, followed by those of a damaged or conflicting upload.
var transientCodes = []string{
	"RequestError", "RequestTimeout", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
	"InternalError", "ExpiredToken", "ExpiredTokenException", "SlowDown", "SlowDownWrite", "SlowDownRead",
	"BadDigest", "IncompleteBody", "OperationAborted",
}

// statusClientClosed is the status with which nginx reports a broken connection.
const statusClientClosed = 499

// isTransient reports whether a retry may succeed.
func isTransient(err error) bool {
	switch e := minio.ToErrorResponse(err); e.StatusCode {
	case 0: // no valid response arrived, or the credentials could not be renewed
		_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
		return !untrusted && !errors.Is(err, http.ErrSchemeMismatch)
	case http.StatusRequestTimeout, http.StatusTooManyRequests, statusClientClosed:
		return true
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return false
	default:
		return e.StatusCode >= http.StatusInternalServerError || slices.Contains(transientCodes, e.Code)
	}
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
