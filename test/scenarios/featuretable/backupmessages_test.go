package featuretable

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

func TestBackupExplainsUnavailableAndLostShards(t *testing.T) {
	testkit.Long(t)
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
		want(1, "lost with a broker's volume; to back up the rest, add --exclude "+simcluster.Tenant+"/default/s", "backup", "create", dir)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("failed after %s", took)
		}
		want(0, "", "backup", "create", dir, "--exclude", "s")
	})
}

func TestEventStreamNamesARestoreAsTheReasonForItsGap(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w, n := oneBroker(t)
		first := func(at *simcluster.Node, from, eventType string) (id, data string) {
			url := at.Broker().HTTPURL() + "/v1/streams/" + simcluster.Tenant + "/default/s/events?from=" + from
			r, err := http.NewRequestWithContext(w.ctx(), http.MethodGet, url, nil)
			testkit.Must(t, err)
			r.Header.Set("Authorization", "Bearer "+w.cluster.Token)
			response, err := w.cluster.HTTP().Do(r)
			testkit.Must(t, err)
			defer response.Body.Close()
			for events := ssetest.NewReader(response.Body); ; {
				e, err := events.Next()
				if testkit.Must(t, err); e.Type == eventType {
					return e.ID, e.Data
				}
			}
		}
		w.administer("stream", "create", "s")
		for _, round := range []string{"first", "second"} {
			dir := t.TempDir()
			w.administer("pub", "s", "kept")
			w.administer("backup", "create", dir)
			w.administer("pub", "s", "lost")
			id, _ := first(n, "latest", "start")
			time.Sleep(time.Minute)
			w.administer("stream", "delete", "s")
			w.administer("backup", "restore", dir)
			for _, at := range []*simcluster.Node{n, w.cluster.AddRelay(round, w.cluster.Members(), withHTTP).Start()} {
				if _, got := first(at, id, "gap"); !strings.Contains(got, `"reason":"restored"`) {
					t.Errorf("resume at %s after the %s restore: got the gap %s, want the reason restored", at.Name, round, got)
				}
			}
		}
	})
}
