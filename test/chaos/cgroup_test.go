//go:build chaos

package chaos

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// cgroupVariable names a directory in which to create memory cgroups, such as a delegated cgroup v2 subtree.
const cgroupVariable = "FELIX_CGROUP_PARENT"

// memoryCgroup is a cgroup with a memory limit and no swap.
type memoryCgroup struct {
	dir    string
	events string // name of the file that counts OOM kills
}

// cgroupParent returns the directory for new memory cgroups, which is as close to the test's own cgroup as possible.
func cgroupParent(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv(cgroupVariable); dir != "" {
		return dir
	}
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatalf("the test needs Linux cgroups: %v", err)
	}
	unified := "/"
	for line := range strings.Lines(string(text)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch controllers, path, _ := strings.Cut(rest, ":"); controllers {
		case "memory":
			return filepath.Join("/sys/fs/cgroup/memory", path)
		case "":
			unified = filepath.Dir(path) // in v2, a cgroup with processes cannot limit children
		}
	}
	return filepath.Join("/sys/fs/cgroup", unified)
}

// newMemoryCgroup creates a cgroup that is removed when the test ends. Its processes must have exited by then.
func newMemoryCgroup(t *testing.T, limit int64) *memoryCgroup {
	t.Helper()
	dir, err := os.MkdirTemp(cgroupParent(t), "felix-test-")
	if err != nil {
		t.Fatalf("create a memory cgroup: %v; run as root, or set %s to a writable cgroup", err, cgroupVariable)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	bytes := strconv.FormatInt(limit, 10)
	g, limitFile, swapFile, swap := &memoryCgroup{dir, "memory.events"}, "memory.max", "memory.swap.max", "0"
	if _, err := os.Stat(filepath.Join(dir, "memory.limit_in_bytes")); err == nil {
		g.events, limitFile, swapFile, swap = "memory.oom_control", "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", bytes
	}
	if err := g.write(limitFile, bytes); err != nil {
		t.Fatalf("limit the cgroup's memory: %v; set %s to a cgroup that enables the memory controller", err, cgroupVariable)
	}
	if err := g.write(swapFile, swap); err != nil && !errors.Is(err, fs.ErrNotExist) { // swap accounting is optional
		t.Fatal(err)
	}
	return g
}

func (g *memoryCgroup) write(file, value string) error {
	f, err := os.OpenFile(filepath.Join(g.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// launcher returns a command that runs its further arguments in the cgroup.
func (g *memoryCgroup) launcher() []string {
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs")}
}

// oomKills returns the number of processes that the kernel has killed for exceeding the limit.
func (g *memoryCgroup) oomKills(t *testing.T) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(g.dir, g.events))
	for line := range strings.Lines(string(text)) {
		if count, ok := strings.CutPrefix(strings.TrimSpace(line), "oom_kill "); ok {
			var n int
			if n, err = strconv.Atoi(count); err == nil {
				return n
			}
		}
	}
	t.Fatalf("%s does not count OOM kills: %v", g.events, err)
	return 0
}
