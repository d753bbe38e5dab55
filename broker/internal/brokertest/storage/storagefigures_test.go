package storage

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// scrapeNode returns the metrics of a broker that was started with withMetrics.
func scrapeNode(t *testing.T, c *simcluster.Cluster, n *simcluster.Node) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://%s/metrics", n.Broker().HealthAddr()), nil)
	testkit.Must(t, err)
	resp, err := c.HTTP().Do(req)
	testkit.Must(t, err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	testkit.Must(t, err)
	return string(got)
}

func TestStorageMetricsMatchTheShardStatus(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 1, withMetrics)
		n, name := c.Node("n1"), admin.Name{Tenant: simcluster.Tenant, Namespace: "default", Stream: "s"}
		_, _, err := n.Admin().CreateStream(t.Context(), admin.StreamSpec{
			Name: name, StorageCompression: "zstd", Compaction: admin.Compaction{Enabled: true, MinLag: admin.Duration(time.Hour)},
		}, "")
		testkit.Must(t, err)
		_, err = n.Client().Publish(t.Context(), client.Stream{Namespace: name.Namespace, Name: name.Stream}, client.Message{Keyed: true, Payload: make([]byte, 10000)})
		testkit.Must(t, err)
		var k admin.Shard
		testkit.Retry(t, "the cleaner has seen the shard", time.Second, func(ctx context.Context) error {
			st, err := n.Admin().Stream(ctx, name)
			testkit.Must(t, err)
			if k = st.Shards[0]; k.ExpandedBytes < 10000 || k.LogBytes > 5000 || k.Compaction.PendingBytes == 0 {
				return fmt.Errorf("describe: got %+v, want one compressed record that is pending", k)
			}
			return nil
		})
		got := scrapeNode(t, c, n)
		for metric, value := range map[string]int64{"felix_log_expanded_bytes": k.ExpandedBytes, "felix_compaction_pending_bytes": k.Compaction.PendingBytes} {
			if want := fmt.Sprintf("%s{stream=%q} %d\n", metric, name, value); !strings.Contains(got, want) {
				t.Errorf("scrape: got %s\nwant %s", got, want)
			}
		}
	})
}
