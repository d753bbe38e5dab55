package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// program is a server process that runs in a temporary directory. Its resource usage is read from the kernel.
type program struct {
	dir string
	cmd *exec.Cmd
}

// launch starts the server, which also ends if this process is killed.
func (p *program) launch(ctx context.Context, path string, args ...string) error {
	cmd := p.command(ctx, path, args...)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	p.cmd = cmd
	return nil
}

func (p *program) writeFile(name string, content []byte) error {
	return os.WriteFile(filepath.Join(p.dir, name), content, 0o600)
}

func (p *program) command(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir = p.dir
	return cmd
}

func (p *program) stop() {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill() // the process may already have exited
		_ = p.cmd.Wait()         // the error only reports the kill
	}
	_ = os.RemoveAll(p.dir) // best-effort cleanup of a temporary directory
}

func (p *program) pid() int { return p.cmd.Process.Pid }

func (p *program) usage() (usage, error) {
	pid := p.pid()
	var cpu unix.Timespec
	// The expression computes the process's CPU clock ID, as clock_getcpuclockid(3) does on Linux.
	if err := unix.ClockGettime(int32(^pid<<3|2), &cpu); err != nil {
		return usage{}, err
	}
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return usage{}, err
	}
	var total, resident int
	_, err = fmt.Sscan(string(statm), &total, &resident)
	return usage{CPU: time.Duration(cpu.Nano()), RSS: resident * os.Getpagesize(), At: time.Now()}, err
}
