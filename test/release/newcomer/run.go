package newcomer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Shell is the environment in which blocks run.
type Shell struct {
	Dir string   // working directory: the root of the checkout
	Env []string // initial environment of each terminal
	// Ready reports whether a server's output shows that it has started.
	Ready func(printed string) bool
}

// stopTimeout is how long a server may take to exit after Ctrl-C before it is killed.
const stopTimeout = 30 * time.Second

// Run executes the blocks in order and returns the output of each. A server runs until the next server's block or the
// end of the path. Run stops at the first failed command, and waits for every process that it started.
func (s Shell) Run(ctx context.Context, blocks []Block) ([]string, error) {
	printed := make([]string, 0, len(blocks))
	var server *terminal
	finish := func(err error) ([]string, error) { return printed, errors.Join(err, server.stop()) }
	for len(blocks) > 0 {
		if b := blocks[0]; b.Server {
			err := server.stop()
			if err != nil {
				return printed, err
			}
			server, err = s.startServer(ctx, b)
			if err != nil {
				return finish(err)
			}
			printed, blocks = append(printed, server.out.String()), blocks[1:]
			continue
		}
		n := 1
		for n < len(blocks) && !blocks[n].Server {
			n++
		}
		out, err := s.runScript(ctx, blocks[:n])
		printed, blocks = append(printed, out...), blocks[n:]
		if err != nil {
			return finish(err)
		}
	}
	return finish(nil)
}

const outputSeparator = "\x1e"

// runScript runs blocks in one bash process, so that they share variables, and returns the output of each.
func (s Shell) runScript(ctx context.Context, blocks []Block) ([]string, error) {
	var script strings.Builder
	for i, b := range blocks {
		if i > 0 {
			script.WriteString("printf '\\036'\n")
		}
		if b.Fails {
			b.Text = "if {\n" + b.Text + "}; then echo 'got success, want a failure'; exit 1; fi\n"
		}
		if b.File == "" {
			script.WriteString(b.Text)
			continue
		}
		path := filepath.Join(s.Dir, b.File)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(b.Text), 0o600)); err != nil {
			return nil, err
		}
	}
	cmd := s.bashCommand(ctx, script.String())
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	printed := strings.Split(out.String(), outputSeparator)
	if err != nil {
		last := blocks[len(printed)-1]
		err = fmt.Errorf("the block at line %d: %w\n%s%s", last.Line, err, last.Text, printed[len(printed)-1])
	}
	return printed, err
}

// bashCommand returns a command that runs script in its own process group, with empty input. The script exits at its
// first failed command.
func (s Shell) bashCommand(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = s.Dir, s.Env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = stopTimeout
	return cmd
}

// terminal is a running server block.
type terminal struct {
	block  Block
	cmd    *exec.Cmd
	out    *notifyingBuffer
	exited chan error
	// jobs reads from a pipe that all of the block's processes inherit, so it ends when the last one has exited.
	jobs *os.File
}

func (s Shell) startServer(ctx context.Context, b Block) (*terminal, error) {
	t := &terminal{block: b, cmd: s.bashCommand(ctx, b.Text), out: &notifyingBuffer{changed: make(chan struct{}, 1)}, exited: make(chan error, 1)}
	t.cmd.Stdout, t.cmd.Stderr = t.out, t.out
	jobs, inherited, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	t.jobs, t.cmd.ExtraFiles = jobs, []*os.File{inherited}
	if err := errors.Join(t.cmd.Start(), inherited.Close()); err != nil {
		return nil, errors.Join(err, jobs.Close())
	}
	go func() { t.exited <- t.cmd.Wait() }()
	for !s.Ready(t.out.String()) {
		select {
		case <-t.out.changed:
		case err := <-t.exited:
			t.stopJobs()
			return nil, t.earlyExitError(err)
		}
	}
	return t, nil
}

func (t *terminal) earlyExitError(err error) error {
	if err == nil {
		err = errors.New("exit status 0")
	}
	return fmt.Errorf("the block at line %d was to stay until Ctrl-C, and has ended (%w)\n%s%s", t.block.Line, err, t.block.Text, t.out.String())
}

// stop sends Ctrl-C and requires a clean exit. It does nothing if t is nil.
func (t *terminal) stop() error {
	if t == nil {
		return nil
	}
	defer t.stopJobs()
	if syscall.Kill(-t.cmd.Process.Pid, syscall.SIGINT) != nil { // the server has already exited
		return t.earlyExitError(<-t.exited)
	}
	killTimer := time.AfterFunc(stopTimeout, func() { _ = syscall.Kill(-t.cmd.Process.Pid, syscall.SIGKILL) })
	defer killTimer.Stop()
	// bash itself is terminated by SIGINT once its foreground command has exited, which counts as a clean exit.
	err := <-t.exited
	var exit *exec.ExitError
	if status, ok := syscall.WaitStatus(0), false; errors.As(err, &exit) {
		if status, ok = exit.Sys().(syscall.WaitStatus); ok && status.Signaled() && status.Signal() == syscall.SIGINT {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("the block at line %d, after Ctrl-C: %w\n%s%s", t.block.Line, err, t.block.Text, t.out.String())
	}
	return nil
}

// stopJobs ends the block's background jobs and waits for them, because they may still write to its directory.
func (t *terminal) stopJobs() {
	defer func() { _ = t.jobs.Close() }()
	_ = syscall.Kill(-t.cmd.Process.Pid, syscall.SIGTERM) // fails if there is no job
	_ = t.jobs.SetReadDeadline(time.Now().Add(stopTimeout))
	if _, err := io.Copy(io.Discard, t.jobs); err != nil {
		_ = syscall.Kill(-t.cmd.Process.Pid, syscall.SIGKILL)
	}
}

// notifyingBuffer is a concurrency-safe buffer that signals its changed channel on every write.
type notifyingBuffer struct {
	mu      sync.Mutex
	text    bytes.Buffer
	changed chan struct{}
}

func (w *notifyingBuffer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default:
	}
	return w.text.Write(p)
}

func (w *notifyingBuffer) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}
