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
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"felix.dev/felix/internal/usertext"
)

const (
	// operationTimeout limits one operation, including the library's retries.
	operationTimeout  = 5 * time.Minute
	credentialTimeout = 10 * time.Second
	// downloadAttempts covers connections lost during a body, which the library does not retry.
	downloadAttempts = 3
)

// S3Options overrides the standard AWS environment variables.
type S3Options struct {
	Endpoint string // defaults to AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or Amazon S3
	Region   string // defaults to AWS_REGION, AWS_DEFAULT_REGION or the bucket's location
	CAFile   string // defaults to AWS_CA_BUNDLE or the system's roots
}

type bucket struct {
	client       *minio.Client
	transport    *http.Transport
	name, prefix string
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
	transport, err := newTransport(cmp.Or(o.CAFile, os.Getenv("AWS_CA_BUNDLE")))
	if err != nil {
		return nil, err
	}
	creds, err := findCredentials(credentialChain(os.Getenv))
	if err != nil {
		return nil, err
	}
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: creds, Secure: endpoint.Scheme == "https", Transport: transport,
		Region: cmp.Or(o.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
	})
	if err != nil {
		return nil, fmt.Errorf("configure the S3 client: %w", err)
	}
	return &bucket{client: client, transport: transport, name: name, prefix: prefix}, nil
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

// credentialChain returns the standard providers in order. The library's IAM provider ignores
// AWS_EC2_METADATA_DISABLED, so it is omitted unless a variable directs it to another source.
func credentialChain(getenv func(string) string) []credentials.Provider {
	chain := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	workload := cmp.Or(getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	if workload != "" || !strings.EqualFold(getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		chain = append(chain, &credentials.IAM{Client: &http.Client{Timeout: credentialTimeout}})
	}
	return chain
}

// findCredentials returns the first provider with credentials. The library's own chain would
// discard the errors and continue anonymously.
func findCredentials(chain []credentials.Provider) (*credentials.Credentials, error) {
	errs := []error{errors.New("no S3 credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or configure a profile or role")}
	for _, provider := range chain {
		creds := credentials.New(provider)
		v, err := creds.GetWithContext(nil)
		if err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" {
			return creds, nil
		}
		if _, optional := provider.(*credentials.FileAWSCredentials); !optional || !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return nil, errors.Join(errs...)
}

func (b *bucket) Put(ctx context.Context, key string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	// Content-MD5 is the integrity check that every S3 implementation supports. An interrupted
	// multipart upload would leave parts that no listing shows.
	_, err := b.client.PutObject(ctx, b.name, b.prefix+key, bytes.NewReader(data), int64(len(data)),
		minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true})
	return b.explain("write", key, err)
}

func (b *bucket) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, b.prefix+key, minio.GetObjectOptions{})
		if err != nil {
			return nil, b.explain("read", key, err)
		}
		data, err := readSized(body, info.Size, limit)
		_ = body.Close() // only read
		if err == nil || errors.Is(err, ErrTooLarge) || attempt == downloadAttempts {
			return data, b.explain("read", key, err)
		}
	}
}

func (b *bucket) List(ctx context.Context, folder string) ([]Info, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	var objects []Info
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + folder + "/"}) {
		if o.Err != nil {
			return nil, b.explain("list", folder, o.Err)
		}
		objects = append(objects, Info{Key: strings.TrimPrefix(o.Key, b.prefix), Size: o.Size, Modified: o.LastModified})
	}
	return objects, b.explain("list", folder, context.Cause(ctx)) // a canceled listing can end without an error
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	err := b.explain("delete", key, b.client.RemoveObject(ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b *bucket) Close() { b.transport.CloseIdleConnections() }

func (b *bucket) explain(op, key string, err error) error {
	if err == nil {
		return nil
	}
	switch code := minio.ToErrorResponse(err).Code; code {
	case "NoSuchKey":
		err = fs.ErrNotExist
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		err = fmt.Errorf("%s: check the S3 credentials and their permissions", code)
	}
	if _, untrusted := errors.AsType[x509.UnknownAuthorityError](err); untrusted {
		err = errors.New("the server's certificate is signed by an unknown CA; set --s3-ca-file or AWS_CA_BUNDLE")
	}
	return fmt.Errorf("%s s3://%s/%s%s: %w", op, b.name, b.prefix, key, err)
}
