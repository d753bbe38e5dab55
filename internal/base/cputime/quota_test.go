package cputime

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestQuota(t *testing.T) {
	for name, tt := range map[string]struct {
		cgroup string
		files  map[string]string
		want   float64
	}{
		"no cgroups":   {"", nil, math.Inf(1)},
		"v2 unlimited": {"0::/\n", map[string]string{"cpu.max": "max 100000\n"}, math.Inf(1)},
		"v2 container": {"0::/\n", map[string]string{"cpu.max": "25000 100000\n"}, 0.25},
		"v2 ancestor":  {"0::/a/b\n", map[string]string{"a/cpu.max": "50000 100000\n", "a/b/cpu.max": "200000 100000\n"}, 0.5},
		"v1 unlimited": {"1:cpu:/a\n", map[string]string{"cpu/a/cpu.cfs_quota_us": "-1\n", "cpu/a/cpu.cfs_period_us": "100000\n"}, math.Inf(1)},
		"v1 container": {"2:cpuset:/x\n1:cpu,cpuacct:/pods/a\n", map[string]string{"cpu/cpu.cfs_quota_us": "5000\n", "cpu/cpu.cfs_period_us": "10000\n"}, 0.5},
		"malformed":    {"nonsense\n0::../..\n", map[string]string{"cpu.max": "1 0\n"}, math.Inf(1)},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tt.cgroup)}}
		for file, text := range tt.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := quotaIn(root); got != tt.want {
			t.Errorf("%s: quota = %v cores, want %v", name, got, tt.want)
		}
	}
}
