package objstore

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

func mockS3(t *testing.T, h http.HandlerFunc) {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	s3server.Setenv(t, server.URL)
}

// The providers are only selected, never queried.
func TestCredentialsHonorMetadataSwitch(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for _, c := range []struct {
		env  map[string]string
		want bool
	}{
		{nil, true},
		{map[string]string{"AWS_EC2_METADATA_DISABLED": "TRUE"}, false},
		{map[string]string{"AWS_EC2_METADATA_DISABLED": "true", "AWS_WEB_IDENTITY_TOKEN_FILE": "token"}, true},
	} {
		provider, _, err := selectProvider(func(name string) string { return c.env[name] })
		if _, role := provider.(*credentials.IAM); role != c.want || !role && !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
			t.Errorf("%v: uses roles: %t, %v", c.env, role, err)
		}
	}
}

func TestInvalidTargets(t *testing.T) {
	mockS3(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request for %s", r.URL) })
	for _, target := range []string{"", "s3://", "s3:/bucket", "gs://bucket", "s3://key:hunter2@bucket"} {
		if _, err := Open(target, S3Options{}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", target, err)
		}
	}
}

func TestDownloadIsRetriedAfterLostConnection(t *testing.T) {
	var requests atomic.Int32
	mockS3(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "4")
		w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
		_, _ = io.WriteString(w, "data"[:2*requests.Add(1)])
	})
	store, err := Open("s3://bucket/prefix", S3Options{})
	testkit.Must(t, err)
	defer store.Close()
	if data, err := Get(t.Context(), store, "a/b", 4); err != nil || string(data) != "data" {
		t.Errorf("got %q: %v", data, err)
	}
}

func TestCAFileWithByteOrderMark(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	path := filepath.Join(t.TempDir(), "ca.crt")
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	testkit.Must(t, os.WriteFile(path, append([]byte("\ufeff"), ca...), 0o600))
	_, err := newTransport(path)
	testkit.Must(t, err)
}

func openMock(t *testing.T) Store {
	t.Helper()
	store, err := Open("s3://"+s3server.Bucket, S3Options{})
	testkit.Must(t, err)
	t.Cleanup(store.Close)
	return store
}

func TestFollowsBucketToItsRegion(t *testing.T) {
	for code, status := range map[string]int{"PermanentRedirect": http.StatusMovedPermanently, "AuthorizationHeaderMalformed": http.StatusBadRequest} {
		s3server.StartMock(t).Fail(func(r *http.Request) *s3server.Fault {
			if strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
				return nil
			}
			return &s3server.Fault{Status: status, Code: code, Region: "eu-west-1"}
		})
		if err := openMock(t).Put(t.Context(), "a/b", []byte("data")); err != nil {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestErrorKeepsTheCauseFromTheStore(t *testing.T) {
	for _, code := range []string{"AccessDenied", "InvalidToken", "KMS.DisabledException"} {
		s3server.StartMock(t).Fail(func(*http.Request) *s3server.Fault {
			return &s3server.Fault{Status: http.StatusForbidden, Code: code, Message: "kms:GenerateDataKey is not allowed"}
		})
		if err := openMock(t).Put(t.Context(), "a/b", nil); err == nil || !strings.Contains(err.Error(), code+": kms:GenerateDataKey") {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestListingResumesAfterOutage(t *testing.T) {
	bucket := s3server.StartMock(t)
	synctest.Test(t, func(t *testing.T) {
		store, want := openMock(t), []string{"a/1", "a/2", "a/3", "a/4", "a/5"}
		for _, key := range want {
			testkit.Must(t, store.Put(t.Context(), key, nil))
		}
		pages, end := 0, time.Now().Add(time.Minute)
		bucket.Fail(func(r *http.Request) *s3server.Fault {
			if pages++; pages > 1 && s3server.RequestTime(r).Before(end) {
				return &s3server.Fault{Status: http.StatusServiceUnavailable, Code: "SlowDown"}
			}
			return nil
		})
		var got []string
		if err := store.List(t.Context(), "a", func(o Info) { got = append(got, o.Key) }); err != nil || !slices.Equal(got, want) {
			t.Errorf("listed %v: %v", got, err)
		}
	})
}

func TestDownloadResumesAtItsOffset(t *testing.T) {
	const content = "abcdefgh"
	mockS3(t, func(w http.ResponseWriter, r *http.Request) { // one byte for each connection
		from, _ := strconv.Atoi(strings.Trim(r.Header.Get("Range"), "bytes=-")) // 0 without a range
		w.Header().Set("Content-Length", strconv.Itoa(len(content)-from))
		w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
		_, _ = io.WriteString(w, content[from:from+1])
	})
	if data, err := Get(t.Context(), openMock(t), "a/b", 8); err != nil || string(data) != content {
		t.Errorf("got %q: %v", data, err)
	}
}
