package broker

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/testkit"
)

func readConfigText(t *testing.T, text string) Config {
	t.Helper()
	path := filepath.Join(t.TempDir(), "felix.yaml")
	testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
	c, err := ReadConfig(path)
	testkit.Must(t, err)
	return c
}

func TestConfigAcceptsFlagSpellings(t *testing.T) {
	t.Setenv("HOME", "/home/user")
	got := readConfigText(t, "\ufeffnode_id: no\r\ndata_dir: ~/fx\r\nauth: {keys: {a: ~/a}}\r\n"+
		"streams: {tail_bytes: 64MiB, fsync: always, block_timeout: 1d}\r\n\r\n")
	want := Config{
		NodeID: "no", DataDir: "/home/user/fx", Auth: Auth{Keys: map[string]string{"a": "/home/user/a"}},
		Streams: StreamDefaults{TailBytes: 64 << 20, Fsync: "Always", BlockTimeout: Duration(24 * time.Hour)},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func TestMisreadDataDirectoryKeepsOpening(t *testing.T) {
	t.Chdir(t.TempDir())
	for written, dir := range map[string]string{"~/fx": "~/fx", "01": "1"} {
		testkit.Must(t, os.MkdirAll(dir, 0o700))
		testkit.Must(t, os.WriteFile(dir+"/lock", nil, 0o600))
		if got := readConfigText(t, "data_dir: "+written).DataDir; got != dir {
			t.Errorf("%s: got %s, want %s", written, got, dir)
		}
	}
}

func TestMemberKeepsMisreadName(t *testing.T) {
	b := newTestCluster(t).add("false").start()
	b.stop()
	b.cfg.NodeID = "no"
	if got := b.start().broker.cfg.NodeID; got != "false" {
		t.Errorf("got node %q, want false", got)
	}
}
