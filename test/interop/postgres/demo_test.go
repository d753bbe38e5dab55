package postgres

import (
	osexec "os/exec"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
)

// Runs migrate, its script output, and the demo against both a given database and a temporary one. The demo exits
// unprompted with the expected output.
func TestCommandLine(t *testing.T) {
	felix := filepath.Join(t.TempDir(), "felix")
	run := func(want string, name string, args ...string) string {
		t.Helper()
		out, err := osexec.CommandContext(bounded(t), name, args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	// A cold build can take minutes on a busy host.
	build := osexec.CommandContext(t.Context(), "go", "build", "-ldflags", "-s -w", "-o", felix, "felix.dev/felix/cmd/felix")
	build.Env = append(build.Environ(), "CGO_ENABLED=0") // the race detector's cgo would compile every package again
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	d := newDatabaseOf(t, shared, false)
	b := startBroker(t)
	create := []string{"stream", "create", "unusable", "--durability", "Postgres", "--dsn-file", d.file, "--context", broker.DevContext(b.dir)}
	run("warning: the stream is not usable yet", felix, create...)
	b.stop()
	run("migrated the schema from version 0 to", felix, "postgres", "migrate", "--dsn-file", d.file)
	run("see --isolate", felix, "postgres", "migrate", "--dsn-file", d.file)
	run("already", felix, "postgres", "migrate", "--isolate", "--dsn-file", d.file)
	run("already", felix, "postgres", "migrate", "--dsn-file", d.file)
	run("CREATE FUNCTION felix.append(", felix, "postgres", "migrate", "--print")
	for _, args := range [][]string{{"--dsn-file", d.file}, nil} {
		out := run("all checks passed", felix, append([]string{"demo", "postgres", "--poll", "500ms"}, args...)...)
		for what, want := range map[string]int{"COMMIT;": 3, "ROLLBACK;": 1, "subscriber 3": 3, "via NOTIFY": 6, "terminated": 1, "via polling": 3, "even after a poll": 1} {
			if n := strings.Count(out, what); n != want {
				t.Errorf("%q %d times, want %d:\n%s", what, n, want, out)
			}
		}
	}
}
