package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// execute runs a program with additional environment variables. It returns the standard output, even after a failure,
// and the CPU time of the program and its children.
func execute(ctx context.Context, timeout time.Duration, argv, env []string, stderr io.Writer) ([]byte, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), stderr
	// The program may start a broker, so it runs in its own process group and a timeout kills the whole group.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.Output()
	switch {
	case err == nil:
		return out, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return out, 0, fmt.Errorf("took longer than %v", timeout)
	}
	return out, 0, err
}

// inRoundOrder returns the runs of a round. Odd rounds reverse them, so that drift on the host affects all equally.
func inRoundOrder[T any](round int, runs ...T) []T {
	runs = slices.Clone(runs)
	if round%2 == 1 {
		slices.Reverse(runs)
	}
	return runs
}
