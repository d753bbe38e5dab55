package proc

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	// maxLifetime is the time after which a process is killed. It allows for a build with cold caches.
	maxLifetime = 20 * time.Minute
	// exitTimeout is how long Wait waits for a process to exit before it fails the test.
	exitTimeout = 2 * time.Minute
	// logTailBytes is the number of trailing bytes of standard error that a failed test prints.
	logTailBytes = 3000
)

// toolSettings are the only FELIX_* variables that are inherited. They configure hack/tool.sh.
var toolSettings = []string{"FELIX_TOOLS_DIR", "FELIX_FROM_SOURCE"}

// Runner holds the settings that programs run with.
type Runner struct {
	Dir   string
	Env   []string // variables added to the inherited environment
	Stdin io.Reader
}

func (r Runner) command(ctx context.Context, program string, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stdin, cmd.WaitDelay = r.Dir, r.Stdin, 10*time.Second
	inherited := slices.DeleteFunc(cmd.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return strings.HasPrefix(name, "FELIX_") && !slices.Contains(toolSettings, name)
	})
	cmd.Env = slices.Concat(inherited, r.Env)
	return cmd
}

// Try runs a program and returns its standard output. An error includes the standard error.
func (r Runner) Try(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, maxLifetime)
	defer cancel()
	cmd := r.command(ctx, program, args)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return string(out), err
}

// Run is like Try, but fails the test on an error.
func (r Runner) Run(t testing.TB, program string, args ...string) string {
	t.Helper()
	out, err := r.Try(t.Context(), program, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Process is a program running in the background.
type Process struct {
	cmd            *exec.Cmd
	stdout, stderr syncBuffer
	done           chan struct{}
	err            error // the process's exit error; valid once done is closed
}

// Start runs a program in the background. If the test fails, the end of its standard error is logged.
func (r Runner) Start(t testing.TB, program string, args ...string) *Process {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), maxLifetime)
	t.Cleanup(cancel)
	p := &Process{cmd: r.command(ctx, program, args), done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.done)
		p.err = p.cmd.Wait()
	}()
	t.Cleanup(func() {
		<-p.done
		if log := p.stderr.String(); t.Failed() && log != "" {
			t.Logf("%s:\n%s", p.cmd, log[max(0, len(log)-logTailBytes):])
		}
	})
	return p
}

// Stdout returns the standard output written so far.
func (p *Process) Stdout() string { return p.stdout.String() }

// Stderr returns the standard error written so far.
func (p *Process) Stderr() string { return p.stderr.String() }

// RequireRunning fails the test if the process has exited.
func (p *Process) RequireRunning(t testing.TB) {
	t.Helper()
	select {
	case <-p.done:
		t.Fatalf("%s exited unexpectedly: %s: %s", p.cmd, p.cmd.ProcessState, p.lastErrorLine())
	default:
	}
}

// Signal sends a signal to the process, which must be running.
func (p *Process) Signal(t testing.TB, signal os.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(signal); err != nil {
		t.Fatalf("%s: %v", p.cmd, err)
	}
}

// Kill sends SIGKILL and waits for the process to exit. It does nothing if the process has exited.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails only if the process has exited
	<-p.done
}

// Wait waits for the process to exit and returns an error unless its status is 0. The error names the command and
// quotes the last line of its standard error.
func (p *Process) Wait(t testing.TB) error {
	t.Helper()
	select {
	case <-p.done:
	case <-time.After(exitTimeout):
		t.Fatalf("%s did not exit within %s", p.cmd, exitTimeout)
	}
	if p.err != nil {
		return fmt.Errorf("%s: %w: %s", p.cmd, p.err, p.lastErrorLine())
	}
	return nil
}

func (p *Process) lastErrorLine() string {
	log := strings.TrimSpace(p.Stderr())
	return log[strings.LastIndexByte(log, '\n')+1:]
}

type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
