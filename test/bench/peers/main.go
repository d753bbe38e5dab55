package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	// A scenario fails if one wait exceeds timeout, or if the whole scenario exceeds runTimeout.
	timeout    = 2 * time.Minute
	runTimeout = 15 * time.Minute
)

type options struct {
	size, replicas   int
	duration, warmup time.Duration
	dir              string
	noSync           bool
}

// metrics are a scenario's results, under the keys of Felix's report.
type metrics map[string]float64

type scenario func(context.Context, options) (metrics, error)

var scenarios = map[string]func(*flag.FlagSet) scenario{}

// register adds a subcommand. setup declares its flags. The result exists only to allow `var _ = register(...)`.
func register(name string, setup func(*flag.FlagSet) scenario) bool {
	scenarios[name] = setup
	return true
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if slices.Equal(args, []string{serverCommand}) {
		return serve()
	}
	if len(args) == 0 || scenarios[args[0]] == nil {
		return fmt.Errorf("expected a scenario: %s", strings.Join(slices.Sorted(maps.Keys(scenarios)), ", "))
	}
	var o options
	f := flag.NewFlagSet(args[0], flag.ExitOnError)
	f.IntVar(&o.size, "size", 256, "record size in bytes")
	f.IntVar(&o.replicas, "replicas", 1, "number of JetStream servers and replicas")
	f.DurationVar(&o.duration, "duration", 2*time.Second, "duration of the measurement")
	f.DurationVar(&o.warmup, "warmup", 0, "time to run before the measurement starts")
	f.StringVar(&o.dir, "dir", "", "parent of the temporary data directory")
	f.BoolVar(&o.noSync, "no-sync", false, "use JetStream's default sync interval instead of syncing every write")
	measure := scenarios[args[0]](f)
	if err := f.Parse(args[1:]); err != nil {
		return err
	}
	if o.size < 1 || o.replicas < 1 || o.duration <= 0 {
		return errors.New("--size, --replicas and --duration must be positive")
	}
	ctx, cancel := context.WithTimeout(context.Background(), runTimeout)
	defer cancel()
	m, err := measure(ctx, o)
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		fmt.Printf("%s=%g ", key, m[key])
	}
	fmt.Println()
	return nil
}
