package felix

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/offline"
	"felix.dev/felix/internal/testkit"
)

// exec runs a command, checks its exit status and returns its standard output.
func (h *testBroker) exec(t *testing.T, status int, args ...string) string {
	t.Helper()
	c := h.start(t.Context(), strings.NewReader(""), nil, args...)
	c.wait(t, status)
	return c.out.String()
}

func glob(t *testing.T, pattern ...string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(pattern...))
	if err != nil || len(paths) == 0 {
		t.Fatalf("nothing matches %v: %v", pattern, err)
	}
	return paths
}

// stoppedWithSegments returns a stopped broker whose stream "orders" has three segments of one record.
func stoppedWithSegments(t *testing.T, log *syncBuffer) *testBroker {
	t.Helper()
	h := newTestBroker(t, func(c *broker.Config) {
		c.Streams.SegmentBytes, c.Log = 64<<10, slog.New(slog.NewTextHandler(log, nil))
	})
	h.exec(t, 0, "stream", "create", "orders")
	for range 3 {
		h.exec(t, 0, "pub", "orders", strings.Repeat("x", 40<<10))
	}
	h.close(t)
	return h
}

func TestRemovedFilesAreReportedByInspectAndBroker(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	const orders = "streams/dev/default/orders"
	for name, c := range map[string]struct {
		remove   []string
		readable int
		writable bool
	}{
		"stream":                       {remove: []string{orders}},
		"all streams":                  {remove: []string{"streams"}},
		"stream and inventory":         {remove: []string{orders, "inventory"}},
		"contents of the shard":        {remove: []string{orders + "/*/0/*"}},
		"last segment and its traces":  {remove: []string{orders + "/*/0/*2.*", orders + "/*/0/*.idx", orders + "/*/0/durable.mark"}, readable: 2},
		"last segment, as after crash": {remove: []string{orders + "/*/0/*2.log", orders + "/*/0/durable.mark", "inventory"}, readable: 2},
		"middle segment":               {remove: []string{orders + "/*/0/*1.*"}, readable: 2},
		"first segment":                {remove: []string{orders + "/*/0/*0.*"}, readable: 2, writable: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log syncBuffer
			h := stoppedWithSegments(t, &log)
			for _, pattern := range c.remove {
				for _, path := range glob(t, h.dir, pattern) {
					testkit.Must(t, os.RemoveAll(path))
				}
			}
			if out := h.exec(t, exitRefused, "inspect", h.dir); !strings.Contains(out, orders) {
				t.Errorf("inspect does not name the stream:\n%s", out)
			}
			if n := strings.Count(h.exec(t, exitFailure, "export", "--data", h.dir, "orders"), "\n"); n != c.readable {
				t.Errorf("exported %d records, want %d", n, c.readable)
			}
			h.open(t)
			if !strings.Contains(log.String(), "level=ERROR") {
				t.Errorf("the broker logged no error:\n%s", log.String())
			}
			h.close(t)
			h.open(t) // the first start must not have erased the evidence
			shard := func() admin.Shard {
				st, err := h.Admin().Stream(t.Context(), admin.Name{Tenant: "dev", Namespace: "default", Stream: "orders"})
				testkit.Must(t, err)
				return st.Shards[0]
			}
			if s := shard(); (s.Error == "") != c.writable || c.writable && s.NextOffset != 3 {
				t.Errorf("status %+v", s)
			}
			h.exec(t, 0, "stream", "delete", "orders")
			h.exec(t, 0, "stream", "create", "orders")
			if s := shard(); s.Error != "" || s.NextOffset <= 3 {
				t.Errorf("recreated as %+v", s)
			}
		})
	}
}

func TestLogListedInAnotherCaseIsNotStray(t *testing.T) {
	h := stoppedWithSegments(t, new(syncBuffer))
	// The link imitates a case-insensitive file system, on which the name already exists.
	if err := os.Symlink("orders", filepath.Join(h.dir, "streams/dev/default/Orders")); !errors.Is(err, fs.ErrExist) {
		testkit.Must(t, err)
	}
	dir, err := offline.Open(h.dir)
	testkit.Must(t, err)
	defer dir.Close()
	if len(dir.Shards) == 0 || slices.ContainsFunc(dir.Shards, func(s offline.Shard) bool { return s.Stray }) {
		t.Errorf("list the logs: got %+v, want that of orders and no stray one", dir.Shards)
	}
}

func TestStrayFilesAreHarmless(t *testing.T) {
	h := stoppedWithSegments(t, new(syncBuffer))
	shard := glob(t, h.dir, "streams/dev/default/orders/*/0")[0]
	for _, dir := range []string{shard, filepath.Dir(shard), filepath.Dir(filepath.Dir(shard))} {
		testkit.Must(t, os.CopyFS(dir+".bak", os.DirFS(dir)))
	}
	testkit.Must(t, os.Truncate(glob(t, shard+".bak", "*.log")[0], 100))
	var paths []string
	testkit.Must(t, filepath.WalkDir(h.dir, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	}))
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			testkit.Must(t, errors.Join(
				os.WriteFile(filepath.Join(path, ".DS_Store"), []byte("junk"), 0o600), os.Mkdir(filepath.Join(path, "lost+found"), 0),
				os.Symlink(".DS_Store", filepath.Join(path, "link")), os.Symlink("nowhere", filepath.Join(path, "dangling"))))
			continue
		}
		ext := filepath.Ext(path)
		for _, name := range []string{path + "~", strings.TrimSuffix(path, ext) + " copy" + ext, filepath.Dir(path) + "/._" + filepath.Base(path)} {
			testkit.Must(t, os.WriteFile(name, []byte("junk"), 0o600))
		}
	}
	h.exec(t, 0, "inspect", h.dir)
	exported := h.exec(t, 0, "export", "--data", h.dir, "orders", "-o", "json")
	h.open(t)
	if got := h.exec(t, 0, "sub", "orders", "--from", "earliest", "--to-end", "-o", "json"); got != exported || strings.Count(got, "\n") != 3 {
		t.Errorf("sub printed %d bytes and export %d", len(got), len(exported))
	}
	h.exec(t, 0, "pub", "orders", "more")
	h.exec(t, exitFailure, "export", "--data", h.dir, "orders")

	newTestBroker(t, func(c *broker.Config) { // a new volume mounted at streams
		testkit.Must(t, os.MkdirAll(filepath.Join(c.DataDir, "streams", "lost+found"), 0o700))
	}).exec(t, 0, "pub", "demo", "first")
}
