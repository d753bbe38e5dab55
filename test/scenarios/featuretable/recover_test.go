package featuretable

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRecoverDryRunNamesStreamsThatLoseShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := &world{t: t, cluster: simcluster.Start(t, 3, memberConfig)}
		w.administer("stream", "create", "spread", "--shards", "3")
		w.administer("stream", "create", "replicated", "--durability", "Quorum")
		w.administer("stream", "create", "local")
		st := w.status(&dataSet{stream: client.Stream{Namespace: namespace, Name: "local"}})
		survivor := st.Shards[0].Owner
		w.killAll()
		config := filepath.Join(t.TempDir(), "broker.yaml")
		data, err := json.Marshal(w.cluster.Node(survivor).Config)
		testkit.Must(t, errors.Join(err, os.WriteFile(config, data, 0o600)))
		out := w.felix(t, nil, "cluster", "recover", "--config", config, "--data", w.dataDirs[survivor], "--dry-run")
		if !strings.Contains(out, "Streams that lose Durable shards: "+simcluster.Tenant+"/default/spread\n") {
			t.Errorf("dry run:\n%s", out)
		}
	})
}
