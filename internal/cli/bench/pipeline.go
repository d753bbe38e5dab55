package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// pipeline writes numbered lines to `felix pub` and verifies that `felix sub` prints each one once and in order.
type pipeline struct {
	p              *params
	contextFile    string
	sent, received atomic.Int64
}

// runDuring runs `felix pub` and `felix sub` until f has returned and every line has arrived.
func (l *pipeline) runDuring(ctx context.Context, f func(context.Context) error) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	command := func(args ...string) *exec.Cmd {
		args = append(args, failoverStream, "--quiet", "--context", l.contextFile, "--transport", string(l.p.Transport))
		cmd := exec.CommandContext(ctx, exe, args...) //nolint:gosec // runs this executable
		// Remove the FELIX_* variables, which would override the context file and could select another cluster.
		cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FELIX_") })
		cmd.Stderr = os.Stderr
		return cmd
	}
	feeding, stopFeeding := context.WithTimeout(ctx, time.Duration(l.p.Kills)*killTimeout)
	defer stopFeeding()
	var feeder sync.WaitGroup
	running.Go(func() { fail(l.verify(command("sub", "--from", "earliest"))) })
	feeder.Go(func() {
		if err := l.writeLines(feeding, command("pub", "--idempotent")); err != nil {
			fail(fmt.Errorf("felix pub: %w", err))
		}
	})
	err = f(ctx)
	stopFeeding()
	feeder.Wait()
	if err != nil {
		return err
	}
	return l.awaitReceived(ctx, l.sent.Load())
}

func (l *pipeline) formatLine(n int64) string { return fmt.Sprintf("%0*d", l.p.Size, n) }

func (l *pipeline) writeLines(ctx context.Context, pub *exec.Cmd) error {
	in, err := pub.StdinPipe()
	if err != nil {
		return err
	}
	if err := pub.Start(); err != nil {
		return err
	}
	for err == nil && sleep.For(ctx, time.Second/time.Duration(l.p.Rate)) == nil {
		_, err = fmt.Fprintln(in, l.formatLine(l.sent.Add(1)))
	}
	return errors.Join(err, in.Close(), pub.Wait())
}

// verify checks that sub prints the lines in order. It always returns an error, because sub runs until it is killed.
func (l *pipeline) verify(sub *exec.Cmd) error {
	out, err := sub.StdoutPipe()
	if err != nil {
		return err
	}
	if err := sub.Start(); err != nil {
		return err
	}
	defer func() { _, _ = sub.Process.Kill(), sub.Wait() }() // the errors are ignored, because the subprocess prints its own
	for lines := bufio.NewReader(out); ; l.received.Add(1) {
		got, err := lines.ReadString('\n')
		if err != nil {
			return fmt.Errorf("felix sub exited: %w", err)
		}
		if want := l.received.Load() + 1; got != l.formatLine(want)+"\n" {
			return fmt.Errorf("felix sub printed %.30q instead of record %d", strings.TrimLeft(got, "0"), want)
		}
	}
}

// awaitNext waits until `felix sub` prints a line that was written to `felix pub` after this call began.
func (l *pipeline) awaitNext(ctx context.Context) error { return l.awaitReceived(ctx, l.sent.Load()+1) }

func (l *pipeline) awaitReceived(ctx context.Context, n int64) error {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	for l.received.Load() < n {
		if err := sleep.For(ctx, time.Millisecond); err != nil {
			return fmt.Errorf("wait for record %d: %w", n, err)
		}
	}
	return nil
}
