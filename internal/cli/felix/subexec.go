package felix

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/procgroup"
)

const (
	// After a signal, a running command has commandGracePeriod to finish, and commandKillDelay between SIGTERM and
	// SIGKILL. Together they fit in the 30 s that Kubernetes gives a pod.
	commandGracePeriod = 20 * time.Second
	commandKillDelay   = 5 * time.Second

	recordEnvPrefix = "FELIX_RECORD_"
)

// attemptError reports that the command failed for one record. Unlike other errors, it does not end `felix sub`.
type attemptError struct{ error }

// checkRecordCommand rejects an unusable command before any record is claimed.
func checkRecordCommand(f *pflag.FlagSet, o *subOptions) error {
	switch {
	case len(o.command) == 0 && o.group != "" && f.ArgsLenAtDash() == 1: // an empty shell variable must not acknowledge records
		return usagef("expected a command after --")
	case len(o.command) == 0:
		return nil
	case o.group == "":
		return usagef("a command after -- requires --group")
	case f.Changed("output") || f.Changed("json"):
		return usagef("--output and --json cannot be combined with a command, which receives the payload unchanged")
	}
	if _, err := exec.LookPath(o.command[0]); err != nil {
		return &usageError{err}
	}
	return nil
}

// recordEnv returns the inherited environment with the variables of d in place of those of any other record.
func recordEnv(inherited []string, d *client.Delivery) ([]string, error) {
	env := slices.DeleteFunc(slices.Clone(inherited), func(v string) bool { return strings.HasPrefix(v, recordEnvPrefix) })
	set := func(name string, value any) { env = append(env, fmt.Sprintf("%s%s=%v", recordEnvPrefix, name, value)) }
	set("SHARD", d.Shard)
	set("OFFSET", d.Offset)
	set("ATTEMPTS", d.Attempts)
	set("BYTES", len(d.Payload))
	if m := d.Metadata; m != nil && m.Keyed && !slices.Contains(m.Key, 0) { // a variable cannot contain NUL
		set("KEY", string(m.Key))
	}
	var metadata strings.Builder
	encoder := json.NewEncoder(&metadata)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(newJSONMetadata(d.Metadata))
	set("METADATA", strings.TrimSpace(metadata.String()))
	return env, err
}

// runCommand runs the command for one record. The end of ctx starts the grace period, and the end of claim terminates
// the command.
func (r *subRun) runCommand(ctx, claim context.Context, d *client.Delivery) error {
	if r.idleTimer != nil {
		r.idleTimer.Stop()
		defer r.idleTimer.Reset(r.opts.timeout)
	}
	stop := context.AfterFunc(ctx, func() { r.notice("waiting up to %s for the command to finish", commandGracePeriod) })
	err := execForRecord(claim, r.opts.command, d, r.app.env.Stdout, r.app.env.Stderr)
	stop()
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.As(err, new(attemptError)) { // printed even with --quiet, because the exit status does not show it
		outcome := "will be retried"
		if d.LastAttempt && ctx.Err() == nil && claim.Err() == nil {
			outcome = "becomes a dead letter"
		}
		r.app.notice("offset %d of shard %d %s: %s", d.Offset, d.Shard, outcome, oneLine(err))
	}
	if err != nil {
		return err
	}
	r.bytes += uint64(len(d.Payload))
	if r.received++; r.received == r.opts.count {
		return errCountReached
	}
	return nil
}

// execForRecord returns nil if the command exits with status 0 and all its output has been written.
func execForRecord(ctx context.Context, command []string, d *client.Delivery, stdout, stderr io.Writer) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // the user's command, without any part of the record
	if cmd.Env, err = recordEnv(os.Environ(), d); err != nil {
		return attemptError{err}
	}
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay, cmd.SysProcAttr = bytes.NewReader(d.Payload), stderr, commandKillDelay, procgroup.Attr()
	cmd.Cancel = func() error { return procgroup.Signal(cmd.Process, syscall.SIGTERM) }
	// The output is copied, so that a closed pipe ends `felix sub` instead of using up the attempts of every record.
	output, err := cmd.StdoutPipe()
	if err == nil {
		runtime.LockOSThread() // Linux signals the command when the thread that started it ends
		defer runtime.UnlockOSThread()
		err = cmd.Start()
	}
	if err != nil {
		if err = fmt.Errorf("start the command: %w", err); ctx.Err() != nil || errors.Is(err, syscall.E2BIG) {
			return attemptError{err}
		}
		return err
	}
	_, copyErr := io.Copy(stdout, output)
	outputFailed := copyErr != nil && ctx.Err() == nil
	if outputFailed {
		cancel()
	}
	if err = cmd.Wait(); ctx.Err() != nil {
		_ = procgroup.Signal(cmd.Process, syscall.SIGKILL) // fails if the command left no process behind
	}
	switch {
	case outputFailed:
		return fmt.Errorf("standard output: %w", copyErr)
	case ctx.Err() != nil:
		return attemptError{fmt.Errorf("%s was terminated: %w", command[0], context.Cause(ctx))}
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return attemptError{fmt.Errorf("%s: %w", command[0], err)}
	}
	return nil
}
