package featuretable

import (
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestBackupExplainsUnavailableAndLostShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := &world{t: t, cluster: simcluster.Start(t, 3, memberConfig)}
		nodes, dir := w.cluster.Members(), t.TempDir()
		want := func(status int, text string, args ...string) {
			t.Helper()
			if _, stderr, got := w.runFelix(nodes[0], args...); got != status || !strings.Contains(stderr, text) {
				t.Errorf("felix %v: exit status %d, want %d and %q: %s", args, got, status, text, stderr)
			}
		}
		w.administer("stream", "create", "s", "--shards", "3")
		st, err := w.admin().ClusterStatus(w.ctx())
		testkit.Must(t, err)
		want(0, "/default/nosuch matches no stream", "backup", "create", dir, "--exclude", "nosuch")
		want(1, "contains stream "+simcluster.Tenant+"/default/typo\n", "backup", "restore", dir, "--stream", "s", "--stream", "typo")

		nodes[2].Kill()
		want(1, "backup create: retrying for up to 2m0s: ", "backup", "create", dir)

		nodes[0].Kill()
		nodes[1].Kill()
		nodes[0].Config.Cluster.Recover = &broker.Recovery{Cluster: st.Cluster, Survivor: nodes[0].Name}
		nodes[0].Start()
		began := time.Now()
		want(1, "lost with a broker's volume; delete and restore them, or add --exclude "+simcluster.Tenant+"/default/s", "backup", "create", dir)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("failed after %s", took)
		}
		want(0, "", "backup", "create", dir, "--exclude", "s")
	})
}
