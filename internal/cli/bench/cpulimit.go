package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

const (
	cpuCgroups = "/sys/fs/cgroup/cpu"
	// cpuPeriodMicros is the period of a quota, as in Kubernetes. minCPULimit is the kernel's smallest quota, in cores.
	cpuPeriodMicros, minCPULimit = 100_000, 0.01
)

// limitedProcess is a broker process in a cgroup of its own.
type limitedProcess struct {
	*process
	cgroup string
}

// startLimitedProcess is like startProcess, and then limits the process to the given number of cores.
func startLimitedProcess(ctx context.Context, command, env []string, cores float64) (target, error) {
	const failure = "bench: --cpu-limit requires root and cgroup v1: %w"
	cgroup, err := os.MkdirTemp(cpuCgroups, "felix-bench-")
	if err != nil {
		return nil, fmt.Errorf(failure, err)
	}
	p, err := startProcess(ctx, command, env)
	if err != nil {
		return nil, errors.Join(err, os.Remove(cgroup))
	}
	set := func(file string, value int) error {
		return os.WriteFile(filepath.Join(cgroup, file), []byte(strconv.Itoa(value)), 0o600)
	}
	limited := &limitedProcess{p, cgroup}
	err = errors.Join(set("cpu.cfs_period_us", cpuPeriodMicros), set("cpu.cfs_quota_us", int(cores*cpuPeriodMicros)), set("cgroup.procs", p.cmd.Process.Pid))
	if err != nil {
		return nil, errors.Join(fmt.Errorf(failure, err), limited.Close())
	}
	return limited, nil
}

// Close shuts the process down and removes its cgroup.
func (p *limitedProcess) Close() error { return errors.Join(p.process.Close(), os.Remove(p.cgroup)) }
