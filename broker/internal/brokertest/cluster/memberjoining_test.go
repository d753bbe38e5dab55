package cluster

import (
	"encoding/json"
	"errors"
	"net/http"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// A broker that waits for its cluster is live but not ready, and responds to cluster status requests.
func TestJoiningBrokerReportsClusterStatus(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		b := brokertest.AddMember(c, "a", func(cfg *broker.Config) {
			cfg.Cluster.Join = []string{c.Net.FreeAddr("absent")}
		})
		ctx, started := t.Context(), brokertest.StartInBackground(b)
		get := func(path string) (status int, body map[string]any) {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.Config.Admin.Listen+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+c.Token)
			r, err := (&http.Client{Transport: c.HTTP().Transport, Timeout: 20 * time.Second}).Do(req)
			if err != nil {
				return 0, nil
			}
			defer func() { _ = r.Body.Close() }()
			_ = json.NewDecoder(r.Body).Decode(&body) // the body may not be JSON
			return r.StatusCode, body
		}
		testkit.Eventually(t, "the broker lives", func() bool { status, _ := get("/healthz"); return status == http.StatusOK })
		if status, body := get("/readyz"); status != http.StatusServiceUnavailable {
			t.Errorf("ready: %d %v", status, body)
		}
		for _, path := range []string{"/metrics", "/v1/streams", "/v1/subscriptions", "/v1/cluster"} {
			if status, body := get(path); status == 0 || status == http.StatusInternalServerError {
				t.Errorf("%s: %d %v", path, status, body)
			}
		}
		api := b.Admin()
		_, _, err := api.CreateStream(ctx, admin.StreamSpec{Name: admin.Name{Tenant: simcluster.Tenant, Namespace: "default", Stream: "s"}, Durability: "Memory"}, "")
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeNoLeader || e.Retry != admin.RetryAfter {
			t.Errorf("a stream is refused with %v, want no_leader and another try", err)
		}
		if err := <-started; err == nil {
			t.Error("it started without a cluster")
		}
	})
}
