package devcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/procgroup"
)

// Broker is one member of a cluster. Its process may or may not be running.
type Broker struct {
	Name string
	// Dir contains the broker's configuration, log, peer certificate and data.
	Dir string
	// Addr, Admin and Peer are the addresses of the client, admin and peer listeners.
	Addr, Admin, Peer string
	// HTTP is the listener of the HTTP data API, or nil if it is disabled.
	HTTP *broker.HTTP
	// Kafka is the listener for Kafka clients, or nil if it is disabled.
	Kafka *broker.Kafka
	// Command runs felix. Start appends the arguments of `felix serve`.
	Command []string

	mu sync.Mutex
	// proc is the most recent process, or nil if none was started. It is guarded by mu.
	proc *process
}

// process is one execution of a broker.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // the exit error; set before exited is closed
}

// ErrRunning reports that an operation requires a stopped broker.
var ErrRunning = errors.New("process is running")

// ConfigFile returns the path of the broker's configuration file.
func (b *Broker) ConfigFile() string { return filepath.Join(b.Dir, "broker.yaml") }

// DataDir returns the broker's data directory.
func (b *Broker) DataDir() string { return filepath.Join(b.Dir, "data") }

// HTTPURL returns the base URL of the HTTP data API, which must be enabled.
func (b *Broker) HTTPURL() string {
	if b.HTTP.Plaintext {
		return "http://" + b.HTTP.Listen
	}
	return "https://" + b.HTTP.Listen
}

// LogFile returns the path of the file that receives the broker's output.
func (b *Broker) LogFile() string { return filepath.Join(b.Dir, "broker.log") }

// Start starts the process without waiting for it to become ready. It returns ErrRunning if it is already running.
func (b *Broker) Start() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.proc != nil && !b.proc.hasExited() {
		return fmt.Errorf("broker %s: %w", b.Name, ErrRunning)
	}
	log, err := os.OpenFile(b.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("broker %s: %w", b.Name, err)
	}
	args := slices.Concat(b.Command, []string{"serve", "--config", b.ConfigFile(), "--log-format", "text"})
	cmd := exec.Command(args[0], args[1:]...) //nolint:gosec,noctx // the caller chooses the binary; Kill and Terminate end the process
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = procgroup.Attr()
	if err := cmd.Start(); err != nil {
		return errors.Join(fmt.Errorf("broker %s: %w", b.Name, err), log.Close())
	}
	r := &process{cmd: cmd, exited: make(chan struct{})}
	b.proc = r
	go func() {
		r.err = errors.Join(cmd.Wait(), log.Close())
		close(r.exited)
	}()
	return nil
}

func (r *process) hasExited() bool {
	select {
	case <-r.exited:
		return true
	default:
		return false
	}
}

func (b *Broker) currentProcess() *process {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.proc
}

var closedChan = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// Exited returns a channel that is closed when the most recent process has exited. The channel is already closed if the
// broker was never started.
func (b *Broker) Exited() <-chan struct{} {
	if r := b.currentProcess(); r != nil {
		return r.exited
	}
	return closedChan
}

// Running reports whether the broker's process is running.
func (b *Broker) Running() bool {
	r := b.currentProcess()
	return r != nil && !r.hasExited()
}

// Pid returns the process ID, or 0 if the broker is not running.
func (b *Broker) Pid() int {
	if r := b.currentProcess(); r != nil && !r.hasExited() {
		return r.cmd.Process.Pid
	}
	return 0
}

// ExitErr returns the error with which the last process exited. It is nil after a clean exit or while running.
func (b *Broker) ExitErr() error {
	if r := b.currentProcess(); r != nil && r.hasExited() {
		return r.err
	}
	return nil
}

// Ready waits until the broker reports that it is ready. It returns an error if the process exits first.
func (b *Broker) Ready(ctx context.Context) error {
	c := &admin.Client{BaseURL: "http://" + b.Admin, HTTP: noKeepAliveClient}
	exited := b.Exited()
	tick := time.NewTicker(25 * time.Millisecond)
	defer tick.Stop()
	var last error
	for {
		r, err := c.Readiness(ctx)
		if err == nil && r.Ready {
			return nil
		}
		if ctx.Err() == nil {
			if last = err; err == nil {
				last = fmt.Errorf("not ready: %+v", r.Checks)
			}
		}
		select {
		case <-tick.C:
		case <-exited:
			return fmt.Errorf("broker %s exited before becoming ready: %w\n%s", b.Name, b.ExitErr(), b.LogTail(2<<10))
		case <-ctx.Done():
			return fmt.Errorf("waiting for broker %s: %w; %w", b.Name, last, ctx.Err())
		}
	}
}

// Signal sends a signal, such as SIGSTOP or SIGCONT, to the process.
func (b *Broker) Signal(s syscall.Signal) error {
	r := b.currentProcess()
	if r == nil || r.hasExited() {
		return fmt.Errorf("broker %s: %w", b.Name, os.ErrProcessDone)
	}
	return r.cmd.Process.Signal(s)
}

// Kill sends SIGKILL and waits for the process to exit. It does nothing if the broker is not running.
func (b *Broker) Kill() {
	if r := b.currentProcess(); r != nil {
		_ = r.cmd.Process.Kill() // Kill fails only if the process has already exited
		<-r.exited
	}
}

// Terminate sends SIGTERM and waits for the process to exit, killing it if ctx ends first. It returns an error unless
// the exit was clean. It does nothing if the broker is not running.
func (b *Broker) Terminate(ctx context.Context) error {
	r := b.currentProcess()
	if r == nil || r.hasExited() {
		return nil
	}
	if err := r.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("broker %s: %w", b.Name, err)
	}
	select {
	case <-r.exited:
	case <-ctx.Done():
		b.Kill()
		return fmt.Errorf("broker %s did not shut down in time and was killed: %w", b.Name, ctx.Err())
	}
	if r.err != nil {
		return fmt.Errorf("broker %s exited: %w\n%s", b.Name, r.err, b.LogTail(2<<10))
	}
	return nil
}

// Wipe deletes the data of a stopped broker, which simulates a replaced volume.
func (b *Broker) Wipe() error {
	if b.Running() {
		return fmt.Errorf("wipe broker %s: %w", b.Name, ErrRunning)
	}
	return os.RemoveAll(b.DataDir())
}

// LogTail returns the complete lines within the last n bytes of the log.
func (b *Broker) LogTail(n int) string {
	text, err := os.ReadFile(b.LogFile())
	if err != nil {
		return err.Error()
	}
	if len(text) > n {
		text = text[len(text)-n:]
		if i := bytes.IndexByte(text, '\n'); i >= 0 {
			text = text[i+1:]
		}
	}
	return string(text)
}
