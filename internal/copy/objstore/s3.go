package objstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"felix.dev/felix/internal/text/usertext"
)

// operationTimeout is the deadline of one S3 upload, download, listing or deletion, including its retries.
const operationTimeout = 5 * time.Minute

// S3Options overrides the standard AWS environment variables.
type S3Options struct {
	Endpoint string // defaults to AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or Amazon S3
	Region   string // region to try first; defaults to AWS_REGION, AWS_DEFAULT_REGION or the bucket's location
	CAFile   string // defaults to AWS_CA_BUNDLE or the system's roots
	// Transport, if set, replaces the network.
	Transport http.RoundTripper
}

type bucket struct {
	endpoint     *url.URL
	creds        *credentials.Credentials
	transport    http.RoundTripper
	name, prefix string

	client       atomic.Pointer[regionalClient]
	hasResponded atomic.Bool // whether the server has ever responded
}

type regionalClient struct {
	*minio.Client
	region string
}

func openS3(location string, o S3Options) (Store, error) {
	if strings.ContainsAny(location, "@?") {
		return nil, errors.New("an s3:// target cannot contain credentials or parameters; use the AWS_* environment variables")
	}
	name, prefix, _ := strings.Cut(location, "/")
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, fmt.Errorf("bucket %q: %w", name, err)
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("the S3 endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	if o.Transport == nil {
		if o.Transport, err = newTransport(cmp.Or(o.CAFile, os.Getenv("AWS_CA_BUNDLE"))); err != nil {
			return nil, err
		}
	}
	creds, err := findCredentials()
	if err != nil {
		return nil, err
	}
	b := &bucket{endpoint: endpoint, creds: creds, transport: o.Transport, name: name, prefix: prefix}
	if err := b.useRegion(cmp.Or(findRegion(regionalHost, endpoint.Hostname()), o.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))); err != nil {
		return nil, err
	}
	return b, nil
}

func (b *bucket) useRegion(region string) error {
	client, err := minio.New(b.endpoint.Host, &minio.Options{
		Creds: b.creds, Secure: b.endpoint.Scheme == "https", Transport: checkedTransport{amazonTransport{b}}, Region: region,
		MaxRetries: 1, // the library's retries would rewind a request body that the transport may still be reading
	})
	if err != nil {
		return fmt.Errorf("configure the S3 client: %w", err)
	}
	b.client.Store(&regionalClient{client, region})
	return nil
}

func newTransport(caFile string) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil || caFile == "" {
		return transport, err
	}
	pem, err := usertext.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("read the S3 CA file: %w", err)
	}
	transport.TLSClientConfig.RootCAs = x509.NewCertPool()
	if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("the S3 CA file %s contains no PEM certificates", caFile)
	}
	return transport, nil
}

func (b *bucket) Put(ctx context.Context, key string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	err := b.retry(ctx, func(client *regionalClient) error {
		// Content-MD5 is the integrity check that every S3 implementation supports. Multipart is disabled, because an
		// interrupted upload would leave parts that no listing shows.
		_, err := client.PutObject(ctx, b.name, b.prefix+key, bytes.NewReader(data), int64(len(data)),
			minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true})
		return err
	})
	// A bucket that forbids overwrites rejects a repeated write. That is a success if the stored content is identical.
	if minio.ToErrorResponse(err).StatusCode != 0 && !isTransient(err) {
		if stored, err := Get(ctx, b, key, int64(len(data))); err == nil && bytes.Equal(stored, data) {
			return nil
		}
	}
	return b.wrapError("write", key, err)
}

func (b *bucket) List(ctx context.Context, folder string, visit func(Info)) error {
	o := minio.ListObjectsOptions{Prefix: b.prefix + folder + "/"}
	for {
		last, err := b.listFrom(ctx, o, visit)
		if err == nil || last <= o.StartAfter {
			return b.wrapError("list", folder, err)
		}
		o.StartAfter = last
	}
}

// listFrom visits the objects that o selects and returns the highest key visited. It retries a failure only if no
// object has been visited yet.
func (b *bucket) listFrom(ctx context.Context, o minio.ListObjectsOptions, visit func(Info)) (last string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	var interrupted error
	err := b.retry(ctx, func(client *regionalClient) error {
		for object := range client.ListObjectsIter(ctx, b.name, o) {
			if object.Err != nil && last == "" {
				return object.Err
			}
			if interrupted = object.Err; interrupted != nil {
				break
			}
			last = max(last, object.Key) // the subfolders of a page follow its objects
			visit(Info{
				Key: strings.TrimPrefix(object.Key, b.prefix), Size: object.Size, Modified: object.LastModified,
				Archived: object.StorageClass == "GLACIER" || object.StorageClass == "DEEP_ARCHIVE",
			})
		}
		return nil
	})
	return last, cmp.Or(err, interrupted, context.Cause(ctx)) // a canceled listing can end without an error
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	err := b.wrapError("delete", key, b.retry(ctx, func(client *regionalClient) error {
		return client.RemoveObject(ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{})
	}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b *bucket) Close() { (&http.Client{Transport: b.transport}).CloseIdleConnections() }
