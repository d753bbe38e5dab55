package objstore

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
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

// The providers are only listed, never queried.
func TestCredentialChainHonorsMetadataSwitch(t *testing.T) {
	for _, c := range []struct {
		env  map[string]string
		want bool
	}{
		{nil, true},
		{map[string]string{"AWS_EC2_METADATA_DISABLED": "TRUE"}, false},
		{map[string]string{"AWS_EC2_METADATA_DISABLED": "true", "AWS_WEB_IDENTITY_TOKEN_FILE": "token"}, true},
	} {
		got := slices.ContainsFunc(credentialChain(func(name string) string { return c.env[name] }), func(p credentials.Provider) bool {
			_, role := p.(*credentials.IAM)
			return role
		})
		if got != c.want {
			t.Errorf("%v: uses roles: %t", c.env, got)
		}
	}
}

func TestMissingCredentialsAreReported(t *testing.T) {
	if _, err := findCredentials([]credentials.Provider{&credentials.Static{}}); err == nil || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
		t.Error(err)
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
	if data, err := store.Get(t.Context(), "a/b", 4); err != nil || string(data) != "data" {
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
