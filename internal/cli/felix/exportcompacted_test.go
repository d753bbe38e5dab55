package felix

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/copy/offline"
	"felix.dev/felix/internal/testkit"
)

func TestExportAndRecoveryOfACompactedReplica(t *testing.T) {
	t.Parallel()
	h, value := newTestBroker(t, func(*broker.Config) {}), strings.Repeat("v", 1000)
	files, err := devcluster.Prepare(t.Context(), devcluster.Config{Dir: t.TempDir(), Brokers: 1, FreePorts: true})
	testkit.Must(t, err)
	config, data := files.Brokers[0].ConfigFile(), files.Brokers[0].DataDir()
	cfg, err := broker.ReadConfig(config)
	testkit.Must(t, err)
	b, err := broker.Start(t.Context(), cfg)
	testkit.Must(t, err)
	spec := admin.StreamSpec{Name: admin.Name{Tenant: devcluster.Tenant, Namespace: "default", Stream: "s"}, Durability: "Quorum", StorageCompression: "zstd"}
	testkit.Retry(t, "the stream", 20*time.Millisecond, func(ctx context.Context) error {
		_, _, err := b.Admin().CreateStream(ctx, spec, "")
		return err
	})
	for _, record := range [][2]string{{"a", "deleted"}, {"a", "--tombstone"}, {"b", value}} {
		h.exec(t, 0, "pub", "s", "--key", record[0], record[1], "--context", files.ContextFile)
	}
	testkit.Must(t, b.Shutdown(t.Context()))
	dir, err := offline.Open(data)
	testkit.Must(t, err)
	for _, s := range dir.Shards {
		if dir.Entry(&s) == nil { // export would order a moved key by time instead of by the shard history
			t.Errorf("catalog entry of %s in a cluster member's directory: got none, want one", s.Name)
		}
	}
	dir.Close()
	changeLog := func(change func(*seglog.Log) error) {
		report, err := seglog.Inspect(vfs.OS, glob(t, data, "streams/*/*/s/*/0")[0])
		testkit.Must(t, err)
		log, _, err := seglog.Open(seglog.Config{Dir: report.Dir, Incarnation: report.Incarnation, Fsync: seglog.FsyncManual})
		testkit.Must(t, err)
		testkit.Must(t, errors.Join(log.SaveState(), change(log), log.Close()))
	}

	changeLog(func(log *seglog.Log) error {
		_, err := log.Compact(t.Context(), seglog.CompactOptions{Point: log.Next() - 1, MapBytes: 64 << 10})
		return err
	})
	out := h.exec(t, 0, "export", "s", "--data", data, "-o", "json")
	if strings.Contains(out, "deleted") || !strings.Contains(out, `"key":"a","null":true`) || !strings.Contains(out, value) {
		t.Errorf("export: got %s, want only the tombstone of a and the value of b", out)
	}

	changeLog(func(log *seglog.Log) error {
		_, err := log.AcceptCopy(seglog.CompactionMarks{Point: 100}, 50)
		return err
	})
	h.exec(t, 1, "export", "s", "--data", data)
	if got, want := h.exec(t, 0, "cluster", "recover", "--config", config, "--dry-run"), "outdated: dev/default/s shard 0\n"; !strings.Contains(got, want) {
		t.Errorf("dry run with an incomplete copy: got %s, want %q", got, want)
	}
}
