package backup

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

func TestS3(t *testing.T) {
	weed, err := exec.LookPath("weed")
	if err != nil {
		t.Skip("requires SeaweedFS: run make test-s3")
	}
	testkit.Long(t)
	endpoint, err := url.Parse(s3server.Start(t, weed))
	testkit.Must(t, err)
	forward := httputil.NewSingleHostReverseProxy(endpoint)
	forward.Transport = &http.Transport{DisableKeepAlives: true}
	var uploads atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, chunkSuffix) {
			// The first failure is retried. The second ends the backup.
			if status := map[int32]int{1: http.StatusServiceUnavailable, 3: http.StatusInsufficientStorage}[uploads.Add(1)]; status != 0 {
				_, _ = io.Copy(io.Discard, r.Body)
				w.WriteHeader(status)
				return
			}
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	s3server.Setenv(t, proxy.URL)

	target := "s3://" + s3server.Bucket + "/team a/felix+1/"
	d, r := withOrders(t, 50, 100<<10), openRepository(t, target)
	if _, err := r.Create(t.Context(), d, CreateOptions{}); err == nil || !strings.Contains(err.Error(), "Insufficient Storage") {
		t.Fatalf("backup to a full store: %v", err)
	}
	for range 2 {
		r.create(d)
		d.publish("orders", 1, 0)
	}
	r.create(d)
	if pruned, err := r.Prune(t.Context(), PruneOptions{Keep: 1}); err != nil || len(pruned.Deleted) != 2 || pruned.FreedBytes == 0 {
		t.Errorf("pruned %+v: %v", pruned, err)
	}
	r.restore(d, ordersAs("copy"))
	d.wantEvents("copy", d.events("orders"))

	if _, err := openRepository(t, "s3://absent").List(t.Context()); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("missing bucket: %v", err)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	denied := openRepository(t, target)
	_, createErr := denied.Create(t.Context(), d, CreateOptions{})
	_, restoreErr := denied.Restore(t.Context(), d, ordersAs("denied"))
	_, pruneErr := denied.Prune(t.Context(), PruneOptions{Keep: 1})
	for _, err := range []error{createErr, restoreErr, pruneErr} {
		if err == nil || !strings.Contains(err.Error(), "check the S3 credentials") {
			t.Errorf("wrong credentials: %v", err)
		}
	}
	if n := r.verified(); n != 1 {
		t.Errorf("%d backups remain", n)
	}
}
