package s3server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"felix.dev/felix/internal/testkit"
)

// The server's only identity and bucket.
const (
	AccessKey = "felix-test"
	SecretKey = "felix-test-secret" // valid only on the test's own server
	Region    = "us-east-1"
	Bucket    = "backups"
)

// Start runs SeaweedFS on loopback until the test ends, creates Bucket and returns the URL. weed is the binary's path.
func Start(t testing.TB, weed string) string {
	t.Helper()
	dir := t.TempDir()
	config := filepath.Join(dir, "s3.json")
	testkit.Must(t, os.WriteFile(config, fmt.Appendf(nil,
		`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`,
		AccessKey, SecretKey), 0o600))
	args := []string{
		"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=1024", "-volume.max=32", "-volume.minFreeSpace=0", "-s3", "-s3.config=" + config, "-s3.port.iceberg=0",
		"-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
	}
	var addr string // after the loop, the S3 address, because s3.port is the last flag
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port"} {
		addr = testkit.FreeAddr(t)
		_, port, err := net.SplitHostPort(addr)
		testkit.Must(t, err)
		args = append(args, "-"+flag+"="+port)
	}
	var output strings.Builder
	cmd := exec.CommandContext(t.Context(), weed, args...) //nolint:gosec // the test's own server
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, []string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true"}, &output, &output
	testkit.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // always an error, because cancelling the test's context kills the server
		if t.Failed() {
			t.Logf("SeaweedFS:\n%s", output.String()[max(0, output.Len()-4096):])
		}
	})

	client, err := minio.New(addr, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: Region, Transport: &http.Transport{DisableKeepAlives: true},
	})
	testkit.Must(t, err)
	testkit.Retry(t, "the S3 bucket", 100*time.Millisecond, func(ctx context.Context) error {
		return client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{})
	})
	return "http://" + addr
}

// Setenv confines the test's S3 clients to an endpoint and to the static credentials.
func Setenv(t testing.TB, endpoint string) {
	t.Helper()
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_ENDPOINT_URL", endpoint)
	t.Setenv("AWS_REGION", Region)
	t.Setenv("AWS_ACCESS_KEY_ID", AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", SecretKey)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
}
