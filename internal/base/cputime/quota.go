package cputime

import (
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Quota returns the number of cores to which the process's cgroup and its ancestors limit it. It returns +Inf if there
// is no limit, or if the cgroups are not mounted under /sys/fs/cgroup.
func Quota() float64 { return quotaIn(os.DirFS("/")) }

func quotaIn(root fs.FS) float64 {
	read := func(name ...string) string {
		b, _ := fs.ReadFile(root, path.Join(name...)) // a missing file means no limit
		return string(b)
	}
	cores := math.Inf(1)
	for line := range strings.Lines(read("proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		// The walk ends at the mount point, which in a container is the process's own cgroup.
		for dir, below := path.Join("/", fields[2]), ""; dir != below; dir, below = path.Dir(dir), dir {
			switch {
			case fields[1] == "":
				cores = min(cores, parseQuota(read("sys/fs/cgroup", dir, "cpu.max")))
			case slices.Contains(strings.Split(fields[1], ","), "cpu"):
				const v1 = "sys/fs/cgroup/cpu"
				cores = min(cores, parseQuota(read(v1, dir, "cpu.cfs_quota_us")+" "+read(v1, dir, "cpu.cfs_period_us")))
			}
		}
	}
	return cores
}

// parseQuota converts a quota and its period to cores. It returns +Inf unless both are positive numbers.
func parseQuota(text string) float64 {
	if fields := strings.Fields(text); len(fields) == 2 {
		quota, _ := strconv.Atoi(fields[0])
		period, _ := strconv.Atoi(fields[1])
		if quota > 0 && period > 0 {
			return float64(quota) / float64(period)
		}
	}
	return math.Inf(1)
}
