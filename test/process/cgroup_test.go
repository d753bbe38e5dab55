//go:build chaos

package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// cgroupVariable names a directory in which to create cgroups, such as a delegated cgroup v2 subtree.
const cgroupVariable = "FELIX_CGROUP_PARENT"

// cgroup is the directory of a cgroup.
type cgroup struct{ dir string }

// memoryCgroup is a cgroup with a memory limit and no swap.
type memoryCgroup struct {
	cgroup
	events string // name of the file that counts OOM kills
}

// cgroupParent returns the directory for a controller's new cgroups, which is as close to the test's own cgroup as possible.
func cgroupParent(t *testing.T, controller string) string {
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
		switch controllers, path, _ := strings.Cut(rest, ":"); {
		case slices.Contains(strings.Split(controllers, ","), controller):
			return filepath.Join("/sys/fs/cgroup", controller, path)
		case controllers == "":
			unified = filepath.Dir(path) // in v2, a cgroup with processes cannot limit children
		}
	}
	return filepath.Join("/sys/fs/cgroup", unified)
}

// newCgroup creates a cgroup that is removed when the test ends. Its processes must have exited by then.
func newCgroup(t *testing.T, controller string) cgroup {
	t.Helper()
	dir, err := os.MkdirTemp(cgroupParent(t, controller), "felix-test-")
	if err != nil {
		t.Fatalf("create a %s cgroup: %v; run as root, or set %s to a writable cgroup", controller, err, cgroupVariable)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	return cgroup{dir}
}

func newMemoryCgroup(t *testing.T, limit int64) *memoryCgroup {
	t.Helper()
	bytes := strconv.FormatInt(limit, 10)
	g, limitFile, swapFile, swap := &memoryCgroup{newCgroup(t, "memory"), "memory.events"}, "memory.max", "memory.swap.max", "0"
	if _, err := os.Stat(filepath.Join(g.dir, "memory.limit_in_bytes")); err == nil {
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

func (g cgroup) write(file, value string) error {
	f, err := os.OpenFile(filepath.Join(g.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// limitCPU sets the CPU limit in thousandths of a core, over the 100 ms period that Kubernetes uses. 0 removes the limit.
func (g cgroup) limitCPU(t *testing.T, millicores int) {
	t.Helper()
	v1, v2 := "-1", "max"
	if millicores > 0 {
		v1, v2 = strconv.Itoa(100*millicores), strconv.Itoa(100*millicores)
	}
	err := g.write("cpu.cfs_quota_us", v1)
	if errors.Is(err, fs.ErrNotExist) {
		err = g.write("cpu.max", v2)
	}
	if err != nil {
		t.Fatalf("limit the cgroup's CPU: %v; set %s to a cgroup that enables the cpu controller", err, cgroupVariable)
	}
}

// launcher returns a command that runs its further arguments in the cgroup.
func (g cgroup) launcher() []string {
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs")}
}

// countSockets makes cgroup v1 count TCP buffers, which it does only if they have a limit. Cgroup v2 always counts them.
func (g *memoryCgroup) countSockets(t *testing.T) {
	t.Helper()
	if err := g.write("memory.kmem.tcp.limit_in_bytes", "64G"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("count the cgroup's socket buffers: %v", err)
	}
}

// unreclaimable returns the cgroup's memory without the page cache, and the part of it that is in socket buffers.
func (g *memoryCgroup) unreclaimable() (total, sockets int64, _ error) {
	const kernelV1, socketsV1 = "memory.kmem.usage_in_bytes", "memory.kmem.tcp.usage_in_bytes"
	text, err := os.ReadFile(filepath.Join(g.dir, "memory.stat"))
	if err != nil {
		return 0, 0, err
	}
	fields := strings.Fields(string(text))
	for _, file := range []string{kernelV1, socketsV1} {
		if value, err := os.ReadFile(filepath.Join(g.dir, file)); err == nil {
			fields = append(fields, file, strings.TrimSpace(string(value)))
		}
	}
	for i := 0; i+1 < len(fields); i += 2 {
		n, err := strconv.ParseUint(fields[i+1], 10, 64)
		if err != nil {
			return 0, 0, err
		}
		switch fields[i] {
		case "sock", socketsV1:
			sockets += int64(n)
		case "anon", "rss", "shmem", "kernel", kernelV1:
			total += int64(n)
		}
	}
	return total + sockets, sockets, nil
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
