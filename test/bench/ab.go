package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
)

type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

type abOptions struct {
	pairs   int
	timeout time.Duration
	alpha   float64
	verbose bool
	metrics []metric
	a, b    side

	// If generator is set, a and b are brokers, which are compared in the rows that only selects.
	generator, peers string
	only             *regexp.Regexp
	quick            bool
}

func parseABFlags(args []string, errOut io.Writer) (abOptions, error) {
	flags := flag.NewFlagSet("bench ab", flag.ContinueOnError)
	flags.SetOutput(errOut)
	var (
		o        abOptions
		a        = flags.String("a", "", "command A: the baseline")
		b        = flags.String("b", "", "command B: the candidate")
		expr     = flags.String("metric", "", "regular expression with one group, looked for in the output")
		jsonKeys = flags.String("json", "", "comma-separated keys of the JSON object in the output")
	)
	flags.IntVar(&o.pairs, "n", 10, "runs of each command, 2 to 200")
	flags.DurationVar(&o.timeout, "timeout", 2*time.Minute, "bound on one run")
	flags.Float64Var(&o.alpha, "alpha", 0.05, "significance level")
	flags.BoolVar(&o.verbose, "v", false, "print each pair's values")
	flags.StringVar(&o.generator, "generator", "", "felix binary that generates the load of the standard rows; -a and -b are then felix binaries that serve it")
	flags.StringVar(&o.peers, "peers", "", "with -generator: the program built from test/bench/peers")
	o.only = regexp.MustCompile("")
	flags.TextVar(o.only, "only", o.only, "with -generator: run only the rows whose name matches this regular expression")
	flags.BoolVar(&o.quick, "quick", false, "with -generator: shorten the runs, and do not wait for connections to settle")
	if err := flags.Parse(args); err != nil {
		return abOptions{}, &usageError{err}
	}

	var problems []error
	if o.pairs < 2 || o.pairs > 200 {
		problems = append(problems, fmt.Errorf("-n %d: want 2 to 200", o.pairs))
	}
	if o.alpha <= 0 || o.alpha >= 1 {
		problems = append(problems, fmt.Errorf("-alpha %g: want more than 0 and less than 1", o.alpha))
	}
	if *expr != "" {
		m, err := regexpMetric(*expr)
		problems = append(problems, err)
		o.metrics = append(o.metrics, m)
	}
	for key := range strings.SplitSeq(*jsonKeys, ",") {
		if key != "" {
			o.metrics = append(o.metrics, jsonMetric(key))
		}
	}
	if (o.generator == "") != (o.peers == "") {
		problems = append(problems, errors.New("need both -generator and -peers, or neither"))
	}
	if o.generator != "" && (len(o.metrics) > 0 || flags.NArg() > 0) {
		problems = append(problems, errors.New("-generator accepts no -metric, -json or further arguments"))
	}
	if len(o.metrics) == 0 {
		o.metrics = []metric{cpuMetric()}
	}
	var errA, errB error
	o.a, errA = newSide("A", *a, flags.Args())
	o.b, errB = newSide("B", *b, flags.Args())
	if *a == "" || *b == "" {
		problems = append(problems, errors.New("need both -a and -b"))
	}
	if err := errors.Join(append(problems, errA, errB)...); err != nil {
		return abOptions{}, &usageError{err}
	}
	return o, nil
}

func runAB(ctx context.Context, args []string, out, errOut io.Writer) error {
	o, err := parseABFlags(args, errOut)
	if err != nil {
		return err
	}
	if o.generator != "" {
		return compareRows(ctx, &o, out, errOut)
	}
	a, b, err := interleave(o.pairs, len(o.metrics), o.runSide(ctx, errOut), o.printPair(out))
	if err != nil {
		return err
	}
	for i, m := range o.metrics {
		printReport(out, m.name, a[i], b[i], o.alpha)
	}
	return nil
}

func (o *abOptions) runSide(ctx context.Context, errOut io.Writer) func(second bool) ([]float64, error) {
	return func(second bool) ([]float64, error) {
		s := o.a
		if second {
			s = o.b
		}
		return s.measure(ctx, o.timeout, o.metrics, errOut)
	}
}

func (o *abOptions) printPair(out io.Writer) func(pair int, a, b []float64) {
	return func(pair int, a, b []float64) {
		if o.verbose {
			fmt.Fprintf(out, "%d  A %v  B %v\n", pair+1, a, b)
		}
	}
}
