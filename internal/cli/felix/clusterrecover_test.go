package felix

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
)

func TestRecoverReportsCorruptShardsBeforeAnyChange(t *testing.T) {
	t.Parallel()
	const payload = "a record to corrupt"
	h := newTestBroker(t, func(*broker.Config) {})
	files, err := devcluster.Prepare(t.Context(), devcluster.Config{Dir: t.TempDir(), Brokers: 1, FreePorts: true})
	testkit.Must(t, err)
	config, data := files.Brokers[0].ConfigFile(), files.Brokers[0].DataDir()
	cfg, err := broker.ReadConfig(config)
	testkit.Must(t, err)
	b, err := broker.Start(t.Context(), cfg)
	testkit.Must(t, err)
	plan, err := broker.PlanRecovery(cfg)
	testkit.Must(t, err)
	for _, name := range []string{"Durable", "Quorum"} {
		spec := admin.StreamSpec{Name: admin.Name{Tenant: devcluster.Tenant, Namespace: "default", Stream: name}, Durability: name}
		testkit.Retry(t, "stream "+name, 20*time.Millisecond, func(ctx context.Context) error {
			_, _, err := b.Admin().CreateStream(ctx, spec, "")
			return err
		})
		for range 2 {
			h.exec(t, 0, "pub", name, payload, "--context", files.ContextFile)
		}
	}
	testkit.Must(t, b.Shutdown(t.Context()))
	corrupt := func(stream string) {
		segment := glob(t, data, "streams/*/*", stream, "*/0/*.log")[0]
		testkit.Must(t, os.WriteFile(segment, bytes.Replace(testkit.ReadFile(t, segment), []byte(payload), []byte("A"+payload[1:]), 1), 0o600))
	}

	corrupt("Durable")
	if out := h.exec(t, 0, "cluster", "recover", "--config", config, "--dry-run"); !strings.Contains(out, "remain so: dev/default/Durable shard 0\n") {
		t.Errorf("dry run with a corrupt Durable shard:\n%s", out)
	}
	corrupt("Quorum")
	before := testkit.ReadFile(t, filepath.Join(data, "cluster.json"))
	h.exec(t, 1, "cluster", "recover", "--config", config, "--dry-run")
	h.exec(t, 1, "cluster", "recover", "--config", config, "--confirm", plan.Cluster)
	if after := testkit.ReadFile(t, filepath.Join(data, "cluster.json")); !bytes.Equal(before, after) {
		t.Errorf("the recovery has begun: %s", after)
	}
}
