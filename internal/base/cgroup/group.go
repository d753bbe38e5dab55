package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// parentVariable names a directory in which to create cgroups, such as a delegated cgroup v2 subtree.
const parentVariable = "FELIX_CGROUP_PARENT"

// Group is a cgroup.
type Group struct{ dir string }

// parentDir returns the directory for a controller's new cgroups, which is as close to the process's own cgroup as possible.
func parentDir(controller string) (string, error) {
	if dir := os.Getenv(parentVariable); dir != "" {
		return dir, nil
	}
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", fmt.Errorf("find the process's Linux cgroup: %w", err)
	}
	unified := "/"
	for line := range strings.Lines(string(text)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch controllers, path, _ := strings.Cut(rest, ":"); {
		case slices.Contains(strings.Split(controllers, ","), controller):
			return filepath.Join("/sys/fs/cgroup", controller, path), nil
		case controllers == "":
			unified = filepath.Dir(path) // in v2, a cgroup with processes cannot limit children
		}
	}
	return filepath.Join("/sys/fs/cgroup", unified), nil
}

// New creates a cgroup of a controller, such as "cpu". The caller must remove it.
func New(controller string) (Group, error) {
	parent, err := parentDir(controller)
	if err != nil {
		return Group{}, err
	}
	dir, err := os.MkdirTemp(parent, "felix-test-")
	if err != nil {
		return Group{}, fmt.Errorf("create a %s cgroup: %w; run as root, or set %s to a writable cgroup", controller, err, parentVariable)
	}
	return Group{dir}, nil
}

// Remove deletes the cgroup. Its processes must have exited.
func (g Group) Remove() error { return os.Remove(g.dir) }

func (g Group) write(file, value string) error {
	f, err := os.OpenFile(filepath.Join(g.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// Launcher returns a command that runs its further arguments in the cgroup.
func (g Group) Launcher() []string {
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs")}
}

// Add moves a running process to the cgroup.
func (g Group) Add(pid int) error { return g.write("cgroup.procs", strconv.Itoa(pid)) }

// LimitCPU sets the CPU limit in thousandths of a core, over the 100 ms period that Kubernetes uses. 0 removes the limit.
func (g Group) LimitCPU(millicores int) error {
	v1, v2 := "-1", "max"
	if millicores > 0 {
		v1, v2 = strconv.Itoa(100*millicores), strconv.Itoa(100*millicores)
	}
	err := g.write("cpu.cfs_quota_us", v1)
	if errors.Is(err, fs.ErrNotExist) {
		err = g.write("cpu.max", v2)
	}
	if err != nil {
		return fmt.Errorf("limit the cgroup's CPU: %w; set %s to a cgroup that enables the cpu controller", err, parentVariable)
	}
	return nil
}
