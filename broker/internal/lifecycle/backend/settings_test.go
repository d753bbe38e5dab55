package backend

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
)

func TestReopenedCacheWarnsOnlyAboutLostState(t *testing.T) {
	t.Parallel()
	name := catalog.CacheName("t", "default", "c")
	c, err := catalog.Open(catalog.Config{Path: filepath.Join(t.TempDir(), "catalog.json")})
	testkit.Must(t, err)
	_, _, err = c.Create(catalog.StreamSpec{Name: name, Shards: 3}, "")
	testkit.Must(t, err)
	_, err = c.Delete(name, []uint64{10, 20, 30})
	testkit.Must(t, err)
	e, _, err := c.Create(catalog.StreamSpec{Name: name, Shards: 2}, "")
	testkit.Must(t, err)
	for _, tt := range []struct {
		name  string
		first uint64
		lost  bool
	}{
		{"new log", e.NewLogOffset(0), false},
		{"log of an earlier release", e.FirstOffsets[0], false},
		{"log from before a recovery raised the unused floors", e.FirstOffsets[1], false},
		{"log without its first segment", e.FirstOffsets[0] + 5, true},
	} {
		var output bytes.Buffer
		env := Env{DataDir: t.TempDir(), FS: vfs.OS, Log: slog.New(slog.NewTextHandler(&output, nil))}
		cfg, err := env.LogConfig(&e, 0)
		testkit.Must(t, err)
		cfg.MayPunch, cfg.RestoreState, cfg.SnapshotState = nil, func([]byte) error { return nil }, func() []byte { return nil }
		original := cfg
		original.First = tt.first
		for _, cfg := range []seglog.Config{original, cfg} {
			l, _, err := seglog.Open(cfg)
			testkit.Must(t, err)
			testkit.Must(t, l.Close())
		}
		for _, warning := range []string{"snapshot is unusable", "snapshot is lost"} {
			if strings.Contains(output.String(), warning) != tt.lost {
				t.Errorf("%s: want %q to be %t in %q", tt.name, warning, tt.lost, &output)
			}
		}
	}
}
