package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// Env is what a command may use of the process that it runs in.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Now            func() time.Time
	// Suffix makes the name of a pod one that no other has.
	Suffix  func() string
	Version string
	// Notice is how long the operator is given to take note of a change before it is said that it has not.
	Notice time.Duration
}

// Main runs the command line of this process and returns its exit status. The first SIGINT, SIGTERM or SIGHUP asks the
// command to stop and to clean up; the second one ends the process at once.
func Main(version string) int {
	asked := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // by nohup: it is to outlive its terminal
		asked = append(asked, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), asked...)
	defer stop()
	context.AfterFunc(ctx, stop)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	env := Env{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Now: time.Now, Suffix: randomSuffix, Version: version, Notice: noticeWithin}
	if !isTerminal(os.Stdout) {
		// Whoever reads may have enough before the end (| head): that ends the command as Ctrl-C does, and not the process,
		// which would leave its pods behind.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		env.Stdout = &pipe{os.Stdout, cancel}
	}
	return Run(ctx, env, os.Args[1:])
}

// errEnough is that nobody reads any more what is printed.
var errEnough = errors.New("standard output was closed")

// pipe is an output whose reader may go.
type pipe struct {
	w    io.Writer
	stop context.CancelCauseFunc
}

// Write passes on, and has the command stop when nobody reads any more.
func (p *pipe) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	if errors.Is(err, syscall.EPIPE) {
		p.stop(errEnough)
	}
	return n, err
}

// Run runs one command line and returns its exit status. Cancelling ctx asks the command to stop.
func Run(ctx context.Context, env Env, args []string) int {
	root := newRoot(env)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	return report(ctx, env.Stderr, cmd, err)
}
