package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"

	"felix.dev/felix/internal/base/buildinfo"
)

// version is set by the linker.
var version = buildinfo.Unstamped

// Exit statuses, which match those of the felix command.
const (
	exitFailure = 1
	exitUsage   = 2
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status := run(ctx, os.Args[1:], os.Stdout, os.Stderr, ctrl.GetConfig)
	stop()
	os.Exit(status)
}

// run implements main with its dependencies passed in, and returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer, connect func() (*rest.Config, error)) int {
	if len(args) > 0 && args[0] == applyCommand {
		return runApply(ctx, args[1:], stdout, stderr, connect)
	}
	o, err := parseOptions(args)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		fmt.Fprint(stdout, usage())
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "felix-operator: %v\nRun 'felix-operator --help' for usage.\n", err)
		return exitUsage
	case o.printVersion:
		fmt.Fprintln(stdout, buildinfo.Version(version))
		return 0
	}
	log := newLogger(stderr, o)
	log.Info("starting", "version", buildinfo.Version(version), "namespaces", o.namespaces, "leader_elect", o.leaderElect)
	cluster, err := connect()
	if err == nil {
		err = awaitAPIServer(ctx, cluster, o.healthAddr, log)
	}
	if err == nil && ctx.Err() == nil {
		err = runManager(ctx, cluster, o, log)
	}
	if err != nil {
		log.Error("stopped", "error", err)
		return exitFailure
	}
	log.Info("stopped")
	return 0
}

func runApply(ctx context.Context, args []string, stdout, stderr io.Writer, connect func() (*rest.Config, error)) int {
	o, err := parseApply(args)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		fmt.Fprint(stdout, applyUsage())
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "felix-operator: %v\nRun 'felix-operator apply --help' for usage.\n", err)
		return exitUsage
	}
	if os.Getenv(summaryVariable) == "true" {
		o.summary = &summary{out: stdout, began: time.Now()}
		stdout = o.summary
	}
	cluster, err := connect()
	if err == nil {
		err = applyFiles(ctx, cluster, o, stdout)
	}
	if o.summary != nil {
		o.summary.finish(err)
	} else if err != nil {
		fmt.Fprintf(stderr, "felix-operator: %v\n", err)
	}
	if err != nil {
		return exitFailure
	}
	return 0
}
