package kubectl

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"felix.dev/felix/internal/cli/felix"
)

// Env provides a command's standard streams, environment variables and clock, so that tests can replace them.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Now            func() time.Time
	// Suffix returns a suffix that makes a pod or Job name unique.
	Suffix  func() string
	Version string
	// ObserveTimeout is how long to wait for the operator to observe a spec change. When it expires, the backup command
	// fails and other commands print a warning.
	ObserveTimeout time.Duration

	holdSecondSignal func() // see felix.Env
}

// Main runs the process's command line and returns its exit status. The first SIGINT, SIGTERM or SIGHUP cancels the
// command, which then cleans up. A second signal ends the process immediately.
func Main(version string) int {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	// Under nohup, SIGHUP must stay ignored so that the process outlives its terminal.
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, holdSecond, stop := felix.NotifyContext(signals...)
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	env := Env{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Now: time.Now, Suffix: randomSuffix, Version: version, ObserveTimeout: defaultObserveTimeout}
	env.holdSecondSignal = holdSecond
	if !isTerminal(os.Stdout) {
		// A closed pipe, as with `| head`, must cancel the command like Ctrl-C. The default SIGPIPE action would kill the
		// process and leave its client pod behind.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		env.Stdout = &pipeWriter{os.Stdout, cancel}
	}
	return Run(ctx, env, os.Args[1:])
}

// errStdoutClosed is the cancellation cause when the reader of standard output has exited.
var errStdoutClosed = errors.New("standard output was closed")

// pipeWriter wraps standard output, and cancels the command when the process that reads the pipe exits.
type pipeWriter struct {
	w    io.Writer
	stop context.CancelCauseFunc
}

// Unwrap returns standard output, which `felix sub` syncs if it is a file and resizes if it is a pipe.
func (p *pipeWriter) Unwrap() io.Writer { return p.w }

func (p *pipeWriter) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	if errors.Is(err, syscall.EPIPE) {
		p.stop(errStdoutClosed)
	}
	return n, err
}

// Run runs one command line and returns its exit status. Cancelling ctx asks the command to stop.
func Run(ctx context.Context, env Env, args []string) int {
	root := newRoot(env)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	return printError(ctx, env.Stderr, cmd, err)
}
