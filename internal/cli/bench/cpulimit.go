package bench

import (
	"context"
	"errors"
	"fmt"
	"math"

	"felix.dev/felix/internal/base/cgroup"
)

// minCPULimit is the kernel's smallest quota, in cores.
const minCPULimit = 0.01

// limitedProcess is a broker process in a cgroup of its own.
type limitedProcess struct {
	*process
	group cgroup.Group
}

// startLimitedProcess is like startProcess, and then limits the process to the given number of cores.
func startLimitedProcess(ctx context.Context, command, env []string, cores float64) (target, error) {
	const failure = "bench: --cpu-limit: %w"
	group, err := cgroup.New("cpu")
	if err != nil {
		return nil, fmt.Errorf(failure, err)
	}
	p, err := startProcess(ctx, command, env)
	if err != nil {
		return nil, errors.Join(err, group.Remove())
	}
	limited := &limitedProcess{p, group}
	if err := errors.Join(group.LimitCPU(int(math.Round(cores*1000))), group.Add(p.cmd.Process.Pid)); err != nil {
		return nil, errors.Join(fmt.Errorf(failure, err), limited.Close())
	}
	return limited, nil
}

// Close shuts the process down and removes its cgroup.
func (p *limitedProcess) Close() error { return errors.Join(p.process.Close(), p.group.Remove()) }
